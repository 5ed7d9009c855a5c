"""Runs and sweeps of code that lies in a package, and is edited."""

import collections
import csv
import os
import random
import shutil
import tempfile
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import starling
from starling._base import _installation
from starling._experiments import _program

from tools import quick_start

TASK = {
    "workers": 2,
    "topology": "complete",
    "model": "logistic_regression",
    "dataset": "synthetic_classification",
    "train": {"local_batch_size": 4, "max_steps": 4},
}
METHOD = """import importlib, pathlib, starling
{early}

class Mine(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        if not w.dry_run:
            {late}
            w.g.mul_(rules.SCALE)
        w.update()
        self.mix(w.x)
"""
# Ways to bind the module {0} of the package lab.
IMPORTS = (
    "from lab import {0}",
    "from {dots} import {0}",
    "{0} = importlib.import_module('lab.' + '{0}')",
)


def setUpModule() -> None:
    quick_start.warm_package(_installation)


def write(files: dict[str, str], root: str = ".") -> None:
    for name, text in files.items():
        path = Path(root, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def with_method(file: str) -> dict[str, Any]:
    return TASK | {"algorithm": {"name": "python", "config": {"file": file, "make": "Mine()"}}}


def rows(directory: str = "sweep") -> list[dict[str, str]]:
    return list(csv.DictReader(Path(directory, "runs.csv").read_text().splitlines()))


def swept(config: dict[str, Any], directory: str = "sweep") -> dict[str, str]:
    starling.sweep(config, sweep_dir=directory, quiet=True)
    return rows(directory)[0]


class PackagesTest(unittest.TestCase):
    def setUp(self) -> None:
        os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))

    def assert_replays(self, directory: str) -> None:
        outcome = _program.call(["replay", directory], quiet=True)
        self.assertEqual(outcome.code, 0, outcome.output)

    def small_package(self, late: str = "pass") -> dict[str, Any]:
        method = METHOD.format(early="from lab import rules", late=late)
        write({"lab/__init__.py": "", "lab/rules.py": "SCALE = 1", "lab/method.py": method})
        return with_method("lab/method.py")

    def test_a_repeated_sweep_equals_a_fresh_one(self) -> None:
        for seed in range(int(os.environ.get("PACKAGE_SEEDS", "3"))):
            with self.subTest(seed=seed):
                self.setUp()
                draw = random.Random(seed)
                root = draw.choice(["lab", "src/lab"])
                file, dots = draw.choice([("method.py", "."), ("methods/mine.py", "..")])
                imports = [IMPORTS[seed % len(IMPORTS)].format("rules", dots=dots), "pass"]
                draw.shuffle(imports)
                inner = draw.choice(IMPORTS).format("units", dots=".")
                files = {
                    "__init__.py": "ONE = 1",
                    "units.py": "from lab import ONE\nUNIT = ONE * 1",
                    "rules.py": f"import importlib\n{inner}\nSCALE = units.UNIT * 1",
                    "methods/__init__.py": "",
                    file: METHOD.format(early=imports[0], late=imports[1]),
                }
                write(files, root)
                config = with_method(f"{root}/{file}")
                first = swept(config)
                edited = draw.choice(["__init__.py", "units.py", "rules.py"])
                write({edited: files[edited].replace("1", "2")}, root)
                digest = swept(config)["state_digest"]
                self.assertNotEqual(digest, first["state_digest"])
                self.assertEqual(digest, swept(config, "fresh")["state_digest"])
                self.assert_replays("sweep/runs/" + first["run_id"])
                write(files | {"unused.py": ""}, root)
                self.assertEqual(swept(config), first)

    def test_a_model_with_a_second_project_on_the_path(self) -> None:
        net = (
            "import torch\nfrom ..sizes import CLASSES\nnet = lambda: torch.nn.Linear(32, CLASSES)"
        )
        write({"nets/net.py": net, "sizes.py": "from shared import CLASSES"}, "src/lab")
        write({"other/shared.py": "CLASSES = 10"})
        model = {"name": "python", "config": {"file": "src/lab/nets/net.py", "net": "net()"}}
        config = TASK | {"model": model}
        path = os.pathsep.join([os.path.abspath("other"), os.environ.get("PYTHONPATH", "")])
        with mock.patch.dict(os.environ, PYTHONPATH=path):
            starling.train(config, run_dir="run", quiet=True)
            write({"other/shared.py": "CLASSES = 5 + 5"})
            with self.assertRaisesRegex(starling.Error, r"shared\.py have changed"):
                starling.train(config, set={"train.max_steps": 6}, run_dir="run", resume=True)
        shutil.rmtree("src")
        shutil.rmtree("other")
        self.assert_replays("run")

    def test_no_run_starts_after_an_edit(self) -> None:
        config = self.small_package(late="pathlib.Path('lab/rules.py').write_text('SCALE = 2')")
        with self.assertRaisesRegex(starling.RunError, r"rules\.py has changed"):
            starling.sweep(config, seeds=2, jobs=1, sweep_dir="sweep", quiet=True)
        self.assertEqual([row["status"] for row in rows()], ["done", "pending"])

    def test_a_run_without_a_record_keeps_its_result(self) -> None:
        config = self.small_package()
        first = swept(config)
        run = Path("sweep/runs", first["run_id"])
        (run / "python_modules.json").unlink()
        (run / "python/lab/rules.py").unlink()
        with self.assertWarnsRegex(UserWarning, r"no record of lab/rules\.py"):
            self.assertEqual(swept(config), first)

    def test_a_quiet_sweep_warns_of_dropped_settings(self) -> None:
        config = TASK | {"schedule": {"name": "step", "config": {"gamma": 0.5}}}
        block = collections.UserDict(milestones=collections.UserList([1, 2]))
        with self.assertWarnsRegex(UserWarning, r"drops schedule\.config\.gamma;.*=\[1, 2\]"):
            starling.sweep(config, arms={"a": {"schedule.config": block}}, quiet=True)


if __name__ == "__main__":
    unittest.main()
