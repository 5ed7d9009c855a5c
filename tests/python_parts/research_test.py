"""A method in Python can say what one in C++ can, and sweeps reach its arguments."""

import contextlib
import csv
import io
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import numpy
import starling
import torch
from directed import PushSum, RareMomentum
from starling._base import _config, _installation
from support import LR, STEPS, demuon, gradient, samples

from tools import quick_start

BOWL = {
    "workers": 4,
    "topology": "ring",
    "model": "quadratic",
    "dataset": "no_data",
    "optimizer": {"name": "sgd", "config": {"lr": LR}},
    "train": {"local_batch_size": 1, "max_steps": STEPS, "dtype": "F64", "validate_at_ends": True},
}


def setUpModule():
    quick_start.warm_package(_installation)
    os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))


def printed(function, *arguments, **options):
    """Returns the function's result, and its output in one line."""
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(out):
        result = function(*arguments, **options)
    return result, " ".join(out.getvalue().split())


def rows(file):
    with open(file, newline="") as lines:
        return list(csv.DictReader(lines))


class PushSumTest(unittest.TestCase):
    def test_it_equals_the_built_in_one_and_resumes(self):
        config = {**BOWL, "topology": "random_push"}
        built_in = starling.train(config, set={"algorithm": "sgp"}, quiet=True)
        config["algorithm"] = PushSum()
        whole = starling.train(config, quiet=True)
        for worker in None, 1:
            torch.testing.assert_close(whole.state_dict(worker), built_in.state_dict(worker))
        starling.train(config, set={"train.max_steps": 4}, run_dir="pushed", quiet=True)
        resumed = starling.train(config, run_dir="pushed", resume=True, quiet=True)
        self.assertEqual(resumed.summary["state_digest"], whole.summary["state_digest"])

    def test_other_methods_are_told_what_to_declare(self):
        config = {**BOWL, "topology": "random_push", "algorithm": RareMomentum()}
        with self.assertRaisesRegex(starling.ConfigError, "directed_ok"):
            starling.train(config, quiet=True)

    def test_it_passes_its_checks(self):
        self.assertNotIn("FAILED", starling.check(PushSum(), quiet=True).values())


class PeriodsTest(unittest.TestCase):
    def test_only_the_mean_traffic_must_be_declared(self):
        self.assertNotIn("FAILED", starling.check(RareMomentum(), quiet=True).values())
        outcomes, said = printed(starling.check, RareMomentum(vectors=2))
        self.assertEqual(outcomes["SendsWhenAndWhatIsClaimed"], "FAILED")
        self.assertIn("`vectors` is 2, but it sends 1.25 per mixing", said)
        self.assertNotRegex(said, "Expected|evaluates to")

    def test_a_period_that_misses_peers_draws_one_warning(self):
        arms = [
            {"name": f"every_{n}", "set": _config.assignments({"algorithm": RareMomentum(n)})}
            for n in (3, 2)
        ]
        config = {**BOWL, "topology": "one_peer_exp", "arm": arms}
        _, said = printed(starling.train, config)
        self.assertEqual(said.count("a mixer is used every"), 1, said)
        self.assertRegex(said, "every 2 rounds.* only 1 of its 2 peers")


class ArgumentsTest(unittest.TestCase):
    def test_an_axis_equals_a_list_of_objects_and_is_checked_only_once(self):
        config = {**BOWL, "algorithm": RareMomentum()}
        # The dry run refuses a period that is no integer.
        axes = {"algorithm.config.beta": [0.25, 0.75], "algorithm.config.period": [4, 0.5]}
        options = {"axes": axes, "drop_illegal": True, "sweep_dir": "betas", "quiet": True}
        dry_runs = pathlib.Path("dry_runs").absolute()
        with mock.patch.dict(os.environ, DRY_RUNS=str(dry_runs)):
            starling.sweep(config, **options)
            dry_runs.unlink()
            starling.sweep(config, **options)
        self.assertFalse(dry_runs.exists())
        alone = starling.train(config, set={"algorithm": RareMomentum(beta=0.75)}, quiet=True)
        digests = [row["state_digest"] for row in rows("betas/runs.csv")]
        self.assertEqual(len(set(digests)), 2)
        self.assertEqual(digests[1], alone.summary["state_digest"])

    def test_ranges_follow_the_types_of_the_arguments(self):
        tune = {
            "algorithm.config.beta": {"min": 0.1, "max": 0.9},
            "algorithm.config.period": {"min": 1, "max": 9},
        }
        options = {"tune": tune, "tune_trials": 3, "tune_extensions": 0, "quiet": True}
        with self.assertRaisesRegex(starling.ConfigError, "period=1 or period=1.0"):
            starling.sweep({**BOWL, "algorithm": RareMomentum()}, **options)
        starling.sweep({**BOWL, "algorithm": RareMomentum(period=5)}, sweep_dir="tuned", **options)
        trials = rows("tuned/trials.csv")
        self.assertEqual({trial["status"] for trial in trials}, {"done"})
        self.assertEqual(len({trial["algorithm.config.beta"] for trial in trials}), 3)
        self.assertEqual(trials[0]["algorithm.config.period"], "5")

    def test_an_unknown_argument_is_named(self):
        with self.assertRaisesRegex(starling.ConfigError, "betta"):
            starling.train({**BOWL, "algorithm": RareMomentum()}, set={"algorithm.config.betta": 1})


class DeMuonTest(unittest.TestCase):
    def test_the_example_follows_its_formulas(self):
        mixing = starling.topology("ring", 4)[0]
        x = momentum = tracker = numpy.zeros((4, 6))
        for _ in range(STEPS):
            change = 0.2 * (gradient(x) - momentum)
            momentum = momentum + change
            tracker = mixing @ (tracker + change)
            norms = numpy.linalg.norm(tracker, axis=1, keepdims=True)
            singular = norms / (norms + 1e-7)
            for _ in range(5):
                singular = 3.4445 * singular - 4.775 * singular**3 + 2.0315 * singular**5
            x = mixing @ (x - LR * singular * tracker / norms)

        file = {"file": samples.__file__}
        data = dict.fromkeys(["train", "test", "validation"], "data")
        config = {
            **BOWL,
            "algorithm": demuon.DeMuon(),
            "partition": "natural",
            "model": {"name": "python", "config": {**file, "net": "Net()", "loss": "loss"}},
            "dataset": {"name": "python", "config": {**file, **data, "group_by": "[0, 1, 2, 3]"}},
        }
        run = starling.train(config, quiet=True)
        for worker in range(4):
            numpy.testing.assert_allclose(run.state_dict(worker)["weight"], x[worker], atol=1e-12)


if __name__ == "__main__":
    unittest.main()
