"""The manual's search with Optuna works, on a task from OmegaConf. .ci/release installs both."""

import importlib
import os
import tempfile
import unittest
from typing import Any

from guide_pages import fenced


class OptunaTest(unittest.TestCase):
    def test_the_search_trains_each_trial(self) -> None:
        blocks = fenced("sweeps.md", "python")
        (task,) = (block for block in blocks if block.startswith("task ="))
        (search,) = (block for block in blocks if block.startswith("import optuna"))
        names: dict[str, Any] = {}
        exec("import starling\n" + task, names)
        names["task"]["model"] = {"name": "mlp", "config": {"hidden": [8, 8]}}
        names["task"] = importlib.import_module("omegaconf").OmegaConf.create(names["task"])
        self.addCleanup(os.chdir, os.getcwd())
        with tempfile.TemporaryDirectory() as folder:
            os.chdir(folder)
            exec(search, names)
        self.assertEqual(len({trial.value for trial in names["study"].trials}), 2)


if __name__ == "__main__":
    unittest.main()
