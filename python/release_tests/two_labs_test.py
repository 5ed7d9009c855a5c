"""The two scripts of docs/two_labs.md, each alone. two_labs_proof.py runs them under Slurm."""

import functools
import os
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import forked_job
import site_jobs
import torch.distributed.run
import two_labs_inputs
from guide_pages import DOCS, fenced, patched, starling

PAGE = "two_labs.md"
# It ends after SIGTERM, with torchrun's exit code. `$AT_END` stands for what the Trainer writes.
FAKE_TORCHRUN = """#!/bin/sh
trap 'mkdir $AT_END; echo saved; exit 1' TERM
echo "$@"
test -n "$AT_END" || exit 3
while sleep 0.01; do :; done
"""


def train(disk: Path, site_folder: str) -> None:
    os.chdir(disk)
    os.environ.update(RANK="0", WORLD_SIZE="1", MASTER_ADDR="127.0.0.1", OMP_NUM_THREADS="1")
    os.environ["CUDA_VISIBLE_DEVICES"] = ""
    forked_job.as_main(["../two_labs.py", f"../{site_folder}"])
    os.chdir("..")


def catches_sigterm(pid: int) -> bool:
    mask = Path(f"/proc/{pid}/status").read_text().partition("SigCgt:")[2].split()[0]
    return bool(int(mask, 16) & 1 << signal.SIGTERM - 1)


class TwoLabsTest(unittest.TestCase):
    def test_the_page_has_six_steps_and_one_line_of_starling(self) -> None:
        self.assertNotIn("## 7.", (DOCS / PAGE).read_text())
        (script,) = fenced(PAGE, "python")
        ours = [line.partition("(")[0] for line in script.splitlines() if "starling" in line]
        self.assertEqual(ours, ["import starling.hf", "starling.hf.attach"])

    def test_both_labs_save_one_trained_model(self) -> None:
        with site_jobs.sites(2) as run:
            starling("examples", ".")
            script = Path("two_labs.py")
            script.write_text(
                patched(script.read_text(), "-    max_steps=2000,\n+    max_steps=16,")
            )
            disks = [Path("a"), Path("b")]
            for disk in disks:
                two_labs_inputs.write(disk)
            untrained = two_labs_inputs.loss_of(disks[0] / two_labs_inputs.MODEL)
            for site, disk in enumerate(disks):
                run.start(disk.name, 1, functools.partial(train, disk, run.folder(site)))
            for disk in disks:
                run.results(disk.name)
            first, second = (two_labs_inputs.loss_of(disk / "model") for disk in disks)
            self.assertTrue(all((disk / "model/tokenizer.json").exists() for disk in disks))
        self.assertEqual(first, second)
        self.assertLess(first, untrained)

    def run_job(self, number: int | None, at_end: str) -> tuple[int, str]:
        """Returns the batch script's exit code, and what has happened after the signal."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in ("torchrun", FAKE_TORCHRUN), ("scontrol", '#!/bin/sh\necho "$@"'):
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)
        variables = {
            "PATH": f"{folder}:{os.environ['PATH']}",
            "SLURM_JOB_ID": "7",
            "AT_END": at_end,
        }
        command = ["bash", "-c", fenced(PAGE, "bash")[0], "job", "sites/a"]
        with subprocess.Popen(
            command, cwd=folder, env=variables, stdout=subprocess.PIPE, text=True
        ) as job:
            assert job.stdout is not None
            words = job.stdout.readline().split()
            if number is not None:
                site_jobs.until(lambda: catches_sigterm(job.pid))
                job.send_signal(number)
            events = job.stdout.read()
        self.assertEqual(torch.distributed.run.parse_args(words).training_script_args, ["sites/a"])
        return job.returncode, events

    def test_only_an_unfinished_job_at_its_time_limit_requeues(self) -> None:
        self.assertEqual(self.run_job(signal.SIGUSR1, "checkpoints"), (0, "saved\nrequeue 7\n"))
        self.assertEqual(self.run_job(signal.SIGUSR1, "model"), (0, "saved\n"))
        self.assertEqual(self.run_job(signal.SIGTERM, "checkpoints")[1], "saved\n")
        self.assertEqual(self.run_job(None, ""), (3, ""))


if __name__ == "__main__":
    unittest.main()
