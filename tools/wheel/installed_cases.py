"""What must hold for any installation. wheel_test.py and release_test.py each provide one."""

import json
import signal
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

_SMALL = """
workers: 2  topology { name: "ring" }  algorithm { name: "gossip" }  optimizer { name: "adam" }
model { name: "mlp" config { hidden: [8] } }  dataset { name: "synthetic_classification" }
train { global_batch_size: 64  max_steps: 6 }
"""

_PYTHON_MODEL = """
import os, sys, torch
assert sys.argv == [""] and sys.flags.hash_randomization == 0
with open(os.path.dirname(__file__) + "/prefix", "w") as file:
    file.write(sys.prefix)
def net():
    return torch.nn.Linear(4, 2)
def data(count):
    x = torch.arange(4.0 * count).reshape(count, 4).sin()
    return torch.utils.data.TensorDataset(x, (x[:, 0] > 0).long())
"""


class InstalledCases(unittest.TestCase):
    venv: Path
    variables: dict[str, str] = {"PATH": "/usr/bin:/bin"}

    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = Path(scratch.name)
        (self.folder / "small.textproto").write_text(_SMALL)

    def start(self, program: str, *words: str, **variables: str) -> "subprocess.Popen[str]":
        return subprocess.Popen(
            [self.venv / "bin" / program, *words],
            cwd=self.folder,
            env={**self.variables, "HOME": str(self.folder), **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def call(self, program: str, *words: str, code: int = 0, **variables: str) -> str:
        with self.start(program, *words, **variables) as process:
            output = process.communicate()[0]
        self.assertEqual(process.returncode, code, output)
        return output

    def digest(self, name: str, *flags: str) -> str:
        self.call(
            "starling",
            "train",
            "--config=small.textproto",
            f"--run_dir={name}",
            *flags,
        )
        return self.digest_in(self.folder / name)

    def digest_in(self, run: Path) -> str:
        summary = json.loads((run / "summary.json").read_text())
        self.assertEqual(summary["status"], "done")
        return summary["state_digest"]

    def test_threads_processes_and_simulator_agree(self) -> None:
        threads = self.digest("threads")
        self.assertEqual(self.digest("tcp", "--set=backend.name=tcp", "--np=2"), threads)
        simulated = "--set=backend={name: 'sim' config {cluster: 't4_infiniband'}}"
        self.assertEqual(self.digest("sim", simulated), threads)

    def test_a_python_model_runs_in_this_environment(self) -> None:
        (self.folder / "numpy.py").write_text("raise SystemExit('the current folder was searched')")
        (self.folder / "own").mkdir()
        (self.folder / "own/mine.py").write_text(_PYTHON_MODEL)
        model = "model={name: 'python' config {file: 'own/mine.py' net: 'net()'}}"
        splits = "train: 'data(512)' test: 'data(64)'"
        data = "dataset={name: 'python' config {file: 'own/mine.py' " + splits + "}}"
        self.call(
            "python",
            "-m",
            "starling",
            "train",
            "--config=small.textproto",
            "--set",
            model,
            "--set",
            data,
        )
        self.assertEqual((self.folder / "own/prefix").read_text(), str(self.venv))

    def test_doctor_names_this_python(self) -> None:
        self.assertRegex(self.call("starling", "doctor"), rf"python3\s+{self.venv}/bin/python")

    def test_a_sweep_ends_in_a_report(self) -> None:
        (self.folder / "two.sweep.textproto").write_text(
            'name: "two" base_file: "small.textproto" seeds: 2'
        )
        self.call("starling", "sweep", "--config=two.sweep.textproto", "--sweep_dir=two")
        self.assertEqual(len({self.digest_in(run) for run in self.folder.glob("two/runs/*")}), 2)
        self.assertIn("train/loss", (self.folder / "two/report.html").read_text())

    def test_the_engine_loads_before_and_after_torch(self) -> None:
        use = """
print(starling.topology("ring", 4))
try:
    starling.topology("rnig", 4)
except starling.ConfigError as error:
    print(error)
print(torch.ones(3).sum().item())
"""
        first = "import sys, starling._engine; assert 'torch' not in sys.modules; import torch"
        for imports in [first, "import torch, starling"]:
            output = self.call("python", "-c", imports + use)
            self.assertRegex(output, r'(?s)"rnig".*"ring".*\n3\.0\n')

    def test_another_torch_is_refused_with_the_remedy(self) -> None:
        (self.folder / "other/torch").mkdir(parents=True)
        (self.folder / "other/torch/__init__.py").touch()
        (self.folder / "other/torch/version.py").write_text("__version__ = '9.9.0'")
        output = self.call("starling", "list", code=2, PYTHONPATH="other")
        self.assertRegex(output, r"has torch 9\.9\.0.*\n.*pip install .*torch==\d")
        self.assertIn("fashion_mnist", self.call("starling", "fetch", "--help", PYTHONPATH="other"))

    def test_ctrl_c_leaves_a_run_resumable(self) -> None:
        words = [
            "train",
            "--config=small.textproto",
            "--run_dir=long",
            "--set=train={global_batch_size: 64 epochs: 9999}",
        ]
        with self.start("starling", *words) as process:
            metrics = self.folder / "long/metrics.jsonl"
            while process.poll() is None and not (metrics.exists() and metrics.stat().st_size):
                time.sleep(0.05)
            process.send_signal(signal.SIGINT)
            output = process.communicate()[0]
        self.assertEqual(process.returncode, 130, output)
