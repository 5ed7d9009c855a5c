"""Runs the guide's fine-tuning at three unequal sites behind NAT, with failures and without.

    python3 -m tests.sites.fine_tune_proof VENV/bin/python TEXT

The environment needs Starling, transformers and accelerate. It takes about 16 GB of memory.
"""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from tests.netcluster import lab, sites

_SCRIPT = Path(__file__).resolve().parents[2] / "docs/own_loop/fine_tune_sites.py"
_PROCESSES = 1, 2, 1
_NAMES = "abc"
_SECONDS = 3600
_LEAST_SHARE = 0.9  # of the undisturbed run's fall in the validation loss
_DOWNLOAD = """
import sys, transformers
for kind in transformers.AutoTokenizer, transformers.AutoModelForCausalLM:
    kind.from_pretrained(sys.argv[1])
"""


class Run:
    def __init__(self, net: lab.Lab, folders: str, args: argparse.Namespace) -> None:
        self.net, self._folders, self._args = net, folders, args
        self.jobs: dict[int, subprocess.Popen[bytes]] = {}
        self._seen: dict[int, int] = {}  # of each log, before the site's latest job

    def write_folders(self, *words: str) -> None:
        command = [self._args.python, "-m", "starling", "sites", f"--out={self._folders}", *words]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def start(self, *some: int) -> None:
        args, cache = self._args, os.environ.get("HF_HOME", Path.home() / ".cache/huggingface")
        for site in some:
            if not (folder := Path(self.net.disk(site), "site")).exists():
                shutil.copytree(Path(self._folders, _NAMES[site]), folder)
            command = [args.python, "-m", "torch.distributed.run"]
            command += [f"--nproc_per_node={_PROCESSES[site]}", str(_SCRIPT), "site"]
            command += [f"--text={args.text}", f"--model={args.model}", "--output_dir=out"]
            command += [f"--steps={args.steps}", f"--save_steps={args.steps}"]
            command += ["--method=methods/sparseloco", "--every_steps=8", "--split_epochs=false"]
            variables = {"HF_HOME": str(cache), "HF_HUB_OFFLINE": "1", "OMP_NUM_THREADS": "1"}
            self._seen[site] = len(self.net.log(site))
            self.jobs[site] = self.net.start(site, command, variables)

    def until(self, condition: Callable[[], object]) -> None:
        def has_failed() -> bool:
            return any(job.poll() for job in self.jobs.values())

        if not sites.wait_until(lambda: has_failed() or condition(), _SECONDS) or has_failed():
            sys.exit("".join(f"--- {i}\n{self.net.log(i)[-4000:]}" for i in self._seen))

    def await_members(self, *some: int) -> None:
        self.until(lambda: all("the members are" in self.net.log(i)[self._seen[i] :] for i in some))

    def await_end(self) -> None:
        self.until(lambda: all(job.poll() == 0 for job in self.jobs.values()))

    def fall(self) -> float:
        """Waits for the end, and returns by how much the validation loss has fallen."""
        self.await_end()
        news = r"^(?:starling: from step|validation loss|saved and stopped).*"
        print(*re.findall(news, log := self.net.log(0), re.MULTILINE), sep="\n")
        losses = {steps: loss for loss, steps in re.findall(r"loss (\S+) after (\d+)", log)}
        return float(losses["0"]) - float(losses[str(self._args.steps)])


def undisturbed(run: Run) -> None:
    run.write_folders(f"--relay={lab.RELAY}", *_NAMES)
    run.start(0, 1, 2)


def disturbed(run: Run) -> None:
    run.write_folders(f"--relay={lab.RELAY}", *_NAMES[:2])
    run.start(0, 1)
    run.await_members(0, 1)
    run.write_folders("--add", _NAMES[2])
    run.start(2)
    run.await_members(2)
    (limited := run.jobs.pop(2)).send_signal(signal.SIGTERM)  # as a scheduler does
    run.until(lambda: limited.poll() is not None)
    run.net.kill(1)
    run.start(1, 2)
    run.await_members(1, 2)
    Path(run.net.disk(0), "out/STOP").touch()
    run.await_end()
    if "saved and stopped" not in run.net.log(0):
        sys.exit("the run has ended before its story; raise --steps")
    run.start(0, 1, 2)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("python", type=os.path.abspath)
    parser.add_argument("text", type=os.path.abspath)
    parser.add_argument("--model", default="distilbert/distilgpt2")
    parser.add_argument("--steps", type=int, default=88)
    args = parser.parse_args()
    if not sites.is_isolated():
        subprocess.run([args.python, "-c", _DOWNLOAD, args.model], check=True)
    sites.isolate()
    falls = []
    for story in disturbed, undisturbed:
        with lab.Lab(len(_NAMES), lab.FAR) as net, tempfile.TemporaryDirectory() as folders:
            began = time.monotonic()
            story(run := Run(net, folders, args))
            falls.append(run.fall())
            minutes = (time.monotonic() - began) / 60
            print(f"{story.__name__}: a fall of {falls[-1]:.3f} in {minutes:.0f} min", flush=True)
    print(f"With failures the loss falls by {falls[0] / falls[1]:.2f} of what it does without.")
    return 0 if falls[0] >= _LEAST_SHARE * falls[1] > 0 else 1


if __name__ == "__main__":
    sys.exit(main())
