"""A partition in Python: what it may return, and how runs use it."""

import contextlib
import io
import itertools
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import numpy
import partitions
import starling
import torch
from starling._base import _installation
from starling._plugins import _adapters

from tools import quick_start

TASK = {
    "workers": 2,
    "topology": "complete",
    "model": "logistic_regression",
    "dataset": "synthetic_classification",
    "train": {"local_batch_size": 4, "max_steps": 6},
}


def setUpModule():
    quick_start.warm_package(_installation)
    os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))


def assigned(result, **facts):
    """Returns what two workers own of four examples if a partition returns `result`."""
    kind = type("Fixed", (starling.Partition,), {"assign": lambda *_: result, **facts})
    shares = _adapters.adapt(kind(), "Fixed()").assign(4, b"", b"", 2, 0)
    return [numpy.frombuffer(share, numpy.int64).tolist() for share in shares]


class ResultTest(unittest.TestCase):
    def test_usual_forms(self):
        for result in (
            [[2, 0], (3, 1)],
            {1: {1, 3}, 0: range(0, 4, 2)},
            torch.tensor([[0, 2], [1, 3]]),
            (numpy.array([i, i + 2], numpy.uint8) for i in range(2)),
        ):
            self.assertEqual(assigned(result), [[0, 2], [1, 3]])

    def test_overlap_and_unused_examples_are_declared(self):
        self.assertEqual(assigned([[0, 1, 2], [2, 3]], allows_overlap=True), [[0, 1, 2], [2, 3]])
        self.assertEqual(assigned([[0], [3]], allows_unused=True), [[0], [3]])

    def test_mistakes(self):
        for result, pattern in [
            (None, "must be a list, not NoneType"),
            ([[0, 1, 2, 3]], "each of 2 workers, not 1"),
            (itertools.repeat([0]), "each of 2 workers, not more"),
            ({1: [0, 1], 2: [2, 3]}, "keys .* 0 to 1"),
            (numpy.array([0, 1]), "worker 0's indices must be a list"),
            ([range(4), []], "worker 1 gets no example"),
            ([[0, 1], [2, 4]], "include 4; training examples are 0 to 3"),
            ([[0, 1], [2, -1]], "include -1"),
            ([[0, 1], itertools.count(2)], "include 6"),
            ([[0, 1, 0], [2, 3]], "include 0 twice"),
            ([[0, 1], [2, 3.0]], "float64, not integers"),
            ([numpy.arange(4) < 2, [2, 3]], "flatnonzero"),
            ([numpy.where([1, 1]), [2, 3]], r"shape \[1, 2\]"),
            ([[0, 1, 2], [2, 3]], "1 of 4 .* several workers, such as example 2.* allows_overlap"),
            ([[0], [3]], "2 of 4 .* no worker, such as example 1.* allows_unused"),
        ]:
            with self.subTest(pattern), self.assertRaisesRegex(ValueError, pattern):
                assigned(result)


class RunsTest(unittest.TestCase):
    def test_workers_get_their_classes(self):
        words = ["describe", "partition", "python", "--set", f"file={partitions.__file__}"]
        words += ["--set", "make=ByClass()", "--dataset=synthetic_classification", "--workers=2"]
        done = subprocess.run(_installation.command() + words, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        rows = [line.split() for line in done.stdout.splitlines()]
        first = next(i for i, row in enumerate(rows) if row[:2] == ["worker", "examples"]) + 1
        for rank in range(2):
            has = [count != "0" for count in rows[first + rank][2:]]
            self.assertEqual(has, [label % 2 == rank for label in range(10)])

    def test_resume_and_replay_from_the_kept_source(self):
        mine = pathlib.Path(shutil.copy(partitions.__file__, "mine.py"))
        partition = {"name": "python", "config": {"file": "mine.py", "make": "Shuffled(50)"}}
        task = {**TASK, "partition": partition}
        whole = starling.train(task, quiet=True)
        starling.train(task, set={"train.max_steps": 3}, run_dir="stopped", quiet=True)
        shutil.copytree("stopped", "edited", symlinks=True)
        resumed = starling.train(task, run_dir="stopped", resume=True, quiet=True)
        self.assertEqual(resumed.summary["state_digest"], whole.summary["state_digest"])
        mine.write_text(mine.read_text().replace("= first", "= 2 * first"))
        with self.assertRaisesRegex(starling.Error, "contents of partition.* have changed"):
            starling.train(task, run_dir="edited", resume=True, quiet=True)
        with contextlib.redirect_stderr(io.StringIO()) as said:
            self.assertTrue(whole.replay())
        self.assertRegex(said.getvalue(), "executes Python.*/python/mine.py")

    def test_a_sweep_names_partitions_by_their_calls(self):
        axes = {"partition": [partitions.Shuffled(5), partitions.ByClass()]}
        starling.sweep(TASK, axes=axes, sweep_dir="swept", jobs=1, quiet=True)
        figures = "".join(file.read_text() for file in pathlib.Path("swept").glob("**/*.svg"))
        self.assertIn("Shuffled(5)", figures)
        self.assertNotIn("partitions.py", figures)

    def test_refusals(self):
        with self.assertRaisesRegex(starling.Error, r"Unseeded.assign: partitions.py:\d+: .*two"):
            starling.train({**TASK, "partition": partitions.Unseeded()}, quiet=True)
        with self.assertRaisesRegex(starling.ConfigError, "describe partition python"):
            starling.check(partitions.ByClass(), quiet=True)


if __name__ == "__main__":
    unittest.main()
