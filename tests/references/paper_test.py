"""The script of docs/paper_experiments.md leads from an empty folder to figures and tables."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

import starling
from starling._base import _installation

from tools import quick_start

SCRIPT = pathlib.Path(__file__).absolute().parents[2] / "docs/paper/robust_gossip.py"


class PaperTest(unittest.TestCase):
    def test_gossip_fails_under_attack_and_a_robust_rule_holds(self):
        quick_start.prepare(*_installation.command())
        os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
        subprocess.run([sys.executable, SCRIPT, "--seeds=2"], check=True)

        sweep = starling.load("robust_gossip")
        keys = ["arm", "conditions.byzantine_workers", "partition"]
        f1 = sweep.runs.groupby(keys)["worker_macro_F1_mean"]
        for partition in "iid", "natural":
            with self.subTest(partition):
                self.assertGreater(f1.min()["Gossip", 0, partition], 0.85)
                self.assertLess(f1.max()["Gossip", 2, partition], 0.5)
                self.assertGreater(f1.min()["Clipped gossip", 2, partition], 0.85)
        self.assertGreater(f1.min()["Trimmed mean", 2, "iid"], 0.85)

        self.assertTrue(pathlib.Path("f1.pdf").read_bytes().startswith(b"%PDF"))
        table = (sweep.path / "figures/comparison.tex").read_text()
        for method in "Gossip", "Trimmed mean", "Clipped gossip":
            self.assertRegex(table, rf"(?m)^\s*{method}( & [^&]+){{4}}\\\\$")


if __name__ == "__main__":
    unittest.main(verbosity=2)
