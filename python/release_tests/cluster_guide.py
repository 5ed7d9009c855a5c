"""The commands of docs/ddp_to_diloco.md for two machines and for Slurm, on two emulated nodes.

It needs root, so its name keeps it out of the tests that .ci/release runs as an ordinary user.
"""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import torch
from guide_pages import DOCS, commands, fenced, patched, starling, with_fixed_choice

PAGE = "ddp_to_diloco.md"
UNAVAILABLE = 69
# torchrun itself, but its workers are forks, so that each node imports torch once.
TORCHRUN = f"""#!{sys.executable}
import gc, os, sys
gc.disable()
import starling._loop._data_parallel, torch._dynamo, torch.distributed.run
gc.freeze()
def run_script(*arguments, run=torch.distributed.run.run_script_path):
    try:
        run(*arguments)
    except SystemExit as end:  # torchrun waits for a fork's function to return.
        assert not end.code
torch.distributed.run.run_script_path = run_script
sys.path.insert(0, os.getcwd())
torch.distributed.run.main(["--start-method=fork", "--run-path", *sys.argv[1:]])
os._exit(0)
"""
SESSION = """
set -e
srun --nodelist=node {alpha} & alpha=$!
srun --nodelist=other {beta}
wait $alpha
cp model.pt undisturbed.pt
{clean}
{submit}
job=3  # after the two of srun
until scontrol show job $job | grep -E 'JobState=(COMPLETED|FAILED)'; do sleep 0.2; done
scontrol show job $job
"""


class ClusterGuideTest(unittest.TestCase):
    def test_a_job_that_meets_its_time_limit_ends_as_on_two_machines(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        starling("examples", str(folder))
        script = patched((folder / "train.py").read_text(), "-STEPS = 320\n+STEPS = 32")
        for diff in fenced(PAGE, "diff"):
            script = patched(script, diff)
        (folder / "train.py").write_text(with_fixed_choice(script))
        # The first start has no time left, and the second has the guide's.
        job = folder / "train.sbatch"
        job.write_text(job.read_text().replace("+55 ", "+$((55 * ${SLURM_RESTART_COUNT:-0})) "))
        (folder / "torchrun").write_text(TORCHRUN)
        (folder / "torchrun").chmod(0o755)

        alpha, beta, clean, submit = map(" ".join, commands(PAGE, "torchrun --nnodes|rm |sbatch "))
        session = SESSION.format(alpha=alpha, beta=beta, clean=clean, submit=submit)
        variables = {"PATH": f"{folder}:{os.environ['PATH']}", "WITH_SLURM_NODES": "2"}
        variables |= {"CUDA_VISIBLE_DEVICES": "", "OMP_NUM_THREADS": "1"}
        with_slurm = DOCS.parent / "tests/slurm/with_slurm"
        result = subprocess.run(
            [str(with_slurm), "2", "sh", "-c", session.replace("=alpha", "=node")],
            cwd=folder,
            env=os.environ | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=300,
        )
        if result.returncode == UNAVAILABLE:
            self.skipTest(result.stderr.strip().splitlines()[-1])
        log = "".join(path.read_text() for path in folder.glob("slurm-*.out"))
        self.assertEqual(result.returncode, 0, result.stderr + log)
        self.assertRegex(result.stdout, r"(?s)JobState=COMPLETED.*Restarts=1 ", log)
        self.assertEqual(len(list(folder.glob("checkpoint?.pt"))), 4)
        self.assertEqual(log.count("validation loss"), 1)
        resumed = torch.load(folder / "model.pt")
        undisturbed = torch.load(folder / "undisturbed.pt")
        torch.testing.assert_close(resumed, undisturbed, rtol=0, atol=0)


if __name__ == "__main__":
    unittest.main()
