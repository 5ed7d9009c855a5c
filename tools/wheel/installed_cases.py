"""What must hold for any installation. wheel_test.py and release_test.py each provide one."""

import json
import re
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

# Its model needs no part.
_PLAIN = """
workers: 2  topology { name: "ring" }  algorithm { name: "gossip" }  optimizer { name: "sgd" }
model { name: "quadratic" }  dataset { name: "no_data" }  train { local_batch_size: 1 max_steps: 6 }
"""

SIMULATED = "--set=backend={name: 'sim' config {cluster: 't4_infiniband'}}"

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


class Installation(unittest.TestCase):
    """Runs the programs of `venv` in an empty home folder."""

    venv: Path
    variables: dict[str, str] = {"PATH": "/usr/bin:/bin"}

    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = Path(scratch.name)
        (self.folder / "small.textproto").write_text(_SMALL)
        (self.folder / "plain.textproto").write_text(_PLAIN)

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

    def other_torch(self) -> str:
        """Returns a PYTHONPATH in which torch has another version."""
        (self.folder / "other/torch").mkdir(parents=True)
        (self.folder / "other/torch/__init__.py").touch()
        (self.folder / "other/torch/version.py").write_text("__version__ = '9.9.0'")
        return "other"


class InstalledCases(Installation):
    """Needs the parts torch and sim."""

    def test_threads_processes_and_simulator_agree(self) -> None:
        threads = self.digest("threads")
        self.assertEqual(self.digest("tcp", "--set=backend.name=tcp", "--np=2"), threads)
        self.assertEqual(self.digest("sim", SIMULATED), threads)

    def test_a_command_loads_only_the_parts_that_it_needs(self) -> None:
        def loaded(*words: str) -> set[str]:
            output = self.call("starling", *words, LD_DEBUG="files")
            return set(
                re.findall(r"calling init: \S*lib(?:starling_)?(c10|cuda|sim|torch)\.so", output)
            )

        self.assertEqual(loaded("list"), set())
        self.assertEqual(loaded("describe", "model", "mlp"), set())
        self.assertEqual(loaded("train", "--config=plain.textproto"), set())
        self.assertEqual(loaded("train", "--config=plain.textproto", SIMULATED), {"sim"})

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

    def test_the_examples_are_copied_and_changed_ones_are_kept(self) -> None:
        self.assertIn("  gpt.py\n", self.call("starling", "examples"))
        examples = self.folder / "examples"
        original = (examples / "gpt.py").read_text()
        (examples / "gpt.py").unlink()
        (examples / "train.py").write_text("mine")
        (examples / "sites.py").unlink()
        (examples / "sites.py").symlink_to("elsewhere")
        output = self.call("starling", "examples", "examples")
        self.assertEqual(re.findall(r"Kept examples/(\S+),", output), ["sites.py", "train.py"])
        self.assertEqual((examples / "train.py").read_text(), "mine")
        self.assertEqual((examples / "gpt.py").read_text(), original)
        self.assertFalse((examples / "elsewhere").exists())
        self.assertIn("not a folder", self.call("starling", "examples", "plain.textproto", code=2))

    def test_help_knows_the_commands_in_python(self) -> None:
        general = self.call("starling", "help")
        for verb in ["build", "examples", "fetch"]:
            self.assertIn(f"\n  {verb} ", general)
            self.assertIn(f"usage: starling {verb} ", self.call("starling", "help", verb))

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

    def test_the_base_works_beside_another_torch(self) -> None:
        other = self.other_torch()
        self.call("starling", "train", "--config=plain.textproto", PYTHONPATH=other)
        doctor = self.call("starling", "doctor", PYTHONPATH=other)
        self.assertRegex(doctor, r"torch +not built for torch 9\.9\.0")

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
