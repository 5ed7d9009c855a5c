"""The commands of docs/two_labs.md, at two Slurm clusters behind NAT and a relay with sshd.

    ./bazelw run //tools/wheel:current_torch -- two_labs_proof.py

Each lab meets its time limit twice, first in turn and then together. It needs root, and takes
minutes, because Slurm looks at time limits every 30 s.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import two_labs_inputs
from guide_pages import DOCS, commands

if TYPE_CHECKING:
    from tests.netcluster.lab import Lab

# Steps are slow until the story is over, so that the run outlasts it on any machine.
PACE = """
import os, time
from torch.optim.optimizer import register_optimizer_step_post_hook
register_optimizer_step_post_hook(lambda *_: time.sleep(0 if os.path.exists("hurry") else 0.3))
"""
PATIENCE_SECONDS = 600


class SlurmLab:
    """A node with its own Slurm and disk, and a user who types the page's commands there."""

    def __init__(self, net: "Lab", node: int, name: str, processes: int) -> None:
        self.name = name
        self.folder = Path(net.disk(node), "examples")
        self._processes = processes
        self._job = ""
        net.ssh_file(node, "config").write_text("Host relay.example\n HostName relay\n")
        slurm = [str(DOCS.parent / "tests/slurm/with_slurm"), "2", "sh", "-c", "echo up; sleep 1d"]
        cluster = net.start(node, slurm, {"WITH_SLURM_ADDRESS": "192.168.0.2"})
        while not net.log(node).endswith("up\n"):
            assert cluster.poll() is None, net.log(node)
            time.sleep(0.1)
        self._slurmd = next(pid for pid, name in net.processes(node).items() if name == "slurmd")

    def run(self, *words: str) -> str:
        variables = {
            "PATH": f"{Path(sys.executable).parent}:/mnt:/usr/bin:/bin",
            "HOME": "/run/home",
            "SLURM_CONF": "/dev/shm/slurm/slurm.conf",
            "SLURM_GPUS_ON_NODE": str(self._processes),
            "CUDA_VISIBLE_DEVICES": "",
            "HF_HUB_OFFLINE": "1",
            "OMP_NUM_THREADS": "1",
        }
        inside = ["nsenter", f"--target={self._slurmd}", "--net", "--mount", "--uts", "--pid"]
        inside += ["env", "-C", "/mnt/examples" if self.folder.exists() else "/mnt"]
        result = subprocess.run(
            [*inside, *words],
            env=variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
        )
        assert result.returncode == 0, f"{words}: {result.stdout}{result.stderr}"
        return result.stdout

    def follow_page(self, start: str, *more: str) -> str:
        """Runs the page's command that begins with `start`, without asking for GPUs."""
        (words,) = commands("two_labs.md", start)
        words = [word.replace("sites/a", f"sites/{self.name}") for word in words]
        return self.run(*(word for word in words if not word.startswith("--gpus")), *more)

    def install(self) -> None:
        torchrun = self.folder.parent / "torchrun"  # The environment may only link to torch.
        torchrun.write_text(f'#!/bin/sh\nexec {sys.executable} -m torch.distributed.run "$@"\n')
        torchrun.chmod(0o755)
        self.follow_page("starling examples")
        two_labs_inputs.write(self.folder)
        script = self.folder / "two_labs.py"
        # Lab b has twice the processes, so both list their examples per step, as the page says.
        text = script.read_text().replace("split_epochs=True", "split_epochs=[8, 16]")
        script.write_text(PACE + text)

    def submit(self) -> None:
        self._job = self.follow_page("sbatch ").split()[-1]

    def job(self, field: str) -> str:
        return re.findall(rf"\b{field}=(\S+)", self.run("scontrol", "show", "job", self._job))[0]

    def set_time_limit(self, minutes: int) -> None:
        self.run("scontrol", "update", f"JobId={self._job}", f"TimeLimit={minutes}")

    def set_queue(self, state: str) -> None:
        self.run("scontrol", "update", "PartitionName=all", f"State={state}")

    def log(self) -> str:
        file = self.folder / "two_labs.log"
        return file.read_text(errors="replace") if file.exists() else ""

    def saved_step(self) -> int:
        states = self.folder.glob("checkpoints/*/trainer_state.json")
        return max((json.loads(file.read_text())["global_step"] for file in states), default=0)

    def steps_of_members(self) -> list[int]:
        status = json.loads(self.follow_page("starling status", "--json"))
        return [site["step"] for site in status["sites"] if site["role"] == "member"]


def until(labs: list[SlurmLab], condition: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < end, "waited in vain"
        assert all(lab.job("JobState") not in ("FAILED", "TIMEOUT") for lab in labs)
        time.sleep(3)


def await_training(labs: list[SlurmLab], beyond: int) -> int:
    """Waits until just these labs train, well past the step `beyond`, and returns their step."""
    steps: list[int] = []

    def have_advanced() -> bool:
        steps[:] = labs[0].steps_of_members()
        return len(steps) == len(labs) and min(steps) > beyond + 20

    until(labs, have_advanced)
    print(f"{[lab.name for lab in labs]} train at steps {steps}", flush=True)
    return min(steps)


def meet_time_limit(labs: list[SlurmLab], reached: int) -> int:
    """Leaves the labs' jobs requeued in closed queues, and returns the last step that is saved."""
    for lab in labs:
        lab.set_queue("DOWN")
        hours, minutes, _ = map(int, lab.job("RunTime").split(":"))
        lab.set_time_limit(60 * hours + minutes + 5)  # Slurm's warning is then due.
    until(labs, lambda: all(lab.job("JobState") == "PENDING" for lab in labs))
    for lab in labs:
        print(f"{lab.name} is requeued, and has saved step {lab.saved_step()}", flush=True)
        assert lab.saved_step() >= reached
        lab.set_time_limit(240)
    return max(lab.saved_step() for lab in labs)


def set_up(a: SlurmLab, b: SlurmLab) -> None:
    for lab in a, b:
        lab.install()
        lab.follow_page("ssh ")
    a.follow_page("starling sites")
    shutil.copytree(a.folder / "sites/b", b.folder / "sites/b")
    assert "this site is ready" in a.follow_page("srun ")
    assert "has reached this store" in b.follow_page("srun ")


def train(a: SlurmLab, b: SlurmLab) -> None:
    both = [a, b]
    for lab in both:
        lab.submit()
    step = await_training(both, 0)
    for limited, other in (a, b), (b, a):
        step = meet_time_limit([limited], step)
        step = await_training([other], step)
        limited.set_queue("UP")
        step = await_training(both, step)
        step = await_training(both, step)  # The first wait may end in the step of the join.

    step = meet_time_limit(both, step)
    assert 'run "first": stopped' in b.follow_page("starling status")
    behind, ahead = sorted(both, key=SlurmLab.saved_step)
    behind.set_queue("UP")
    until(both, lambda: "waiting to start" in behind.follow_page("starling status"))
    ahead.set_queue("UP")
    await_training(both, step)
    for lab in both:
        (lab.folder / "hurry").touch()
    until(both, lambda: all(lab.job("JobState") == "COMPLETED" for lab in both))


def check_result(a: SlurmLab, b: SlurmLab) -> None:
    print(a.follow_page("starling status"))
    status = json.loads(a.follow_page("starling status", "--json"))
    assert status["state"] == "ended"
    steps = [change["step"] for change in status["changes"]]
    assert steps == sorted(steps), "the run has gone back"
    assert a.job("Restarts") == b.job("Restarts") == "2"
    weights = "model/model.safetensors"
    assert (a.folder / weights).read_bytes() == (b.folder / weights).read_bytes()
    before = two_labs_inputs.loss_of(a.folder / two_labs_inputs.MODEL)
    after = two_labs_inputs.loss_of(a.folder / "model")
    print(f"Both labs have one model, whose loss has fallen from {before:.3f} to {after:.3f}.")
    assert after < 0.8 * before


def prove() -> None:
    from tests.netcluster import lab, sites  # Only this process has the repository on its path.

    sites.isolate()
    net = lab.Lab(2, lab.FAR)
    with net:
        a = SlurmLab(net, 0, "a", processes=1)
        b = SlurmLab(net, 1, "b", processes=2)
        try:
            set_up(a, b)
            train(a, b)
            check_result(a, b)
        finally:
            for one in a, b:
                print(f"--- lab {one.name}", re.sub(r"(?m)^\{'loss.*\n", "", one.log()), sep="\n")


class TwoLabsProof(unittest.TestCase):
    def test_both_labs_end_with_one_model(self) -> None:
        # isolate() replaces its process, which therefore cannot be the test runner's.
        command = [sys.executable, "-B", "-c", "import two_labs_proof; two_labs_proof.prove()"]
        path = f"{Path(__file__).resolve().parent}:{DOCS.parent}"
        self.assertEqual(subprocess.call(command, env={**os.environ, "PYTHONPATH": path}), 0)


if __name__ == "__main__":
    unittest.main()
