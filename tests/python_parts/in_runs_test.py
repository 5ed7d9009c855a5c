"""Parts in Python inside the program: runs, sweeps and `starling check`."""

import contextlib
import io
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import numpy
import starling
import stateful
from starling._base import _config, _installation
from support import LR, STEPS, place_of, samples, signed, tracked, tracking

from tools import quick_start

DATA = {"train": "data", "test": "data", "validation": "data", "group_by": "[0, 1, 2, 3]"}
TASK = {
    "workers": 4,
    "workers_per_node": 1,
    "partition": "natural",
    "model": {
        "name": "python",
        "config": {"file": samples.__file__, "net": "Net()", "loss": "loss"},
    },
    "dataset": {"name": "python", "config": {"file": samples.__file__, **DATA}},
    "algorithm": tracking.Tracking(beta=0.5),
    "topology": tracking.Hops(),
    "optimizer": {"name": "sgd", "config": {"lr": LR}},
    "train": {"local_batch_size": 1, "max_steps": STEPS, "dtype": "F64", "eval_every_steps": 0},
}
SIM = {"name": "sim", "config": {"cluster": "laptop", "compute_ms": 100}}
TIME_ONLY = {"backend": SIM, "backend.config.mode": "TIME_ONLY"}


def train(changes=None, **flags):
    return starling.train(TASK, set=changes, quiet=True, **flags)


def train_arms(**arms):
    """Trains in one process, which saves importing torch again."""
    arm = [{"name": name, "set": _config.assignments(one)} for name, one in arms.items()]
    return starling.train({**TASK, "arm": arm}, quiet=True)


def weights(run):
    return numpy.array([run.state_dict(worker=i)["weight"].numpy() for i in range(4)])


def setUpModule():
    quick_start.warm_package(_installation)
    os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
    # Open MPI's shared files would collide with those of other sandboxes.
    for name in "orte_tmpdir_base", "btl_vader_backing_directory":
        os.environ["OMPI_MCA_" + name] = os.environ.get("TEST_TMPDIR", os.getcwd())


class RunsTest(unittest.TestCase):
    def test_formulas_and_built_in_twins(self):
        decay = {"optimizer.config.weight_decay": 0.5}
        arms = train_arms(
            tracking={},
            signs={"algorithm": "allreduce", "mixing.compressor": tracking.ScaledSign()},
            mine={"algorithm": samples.Overlapped(), "topology": samples.LikeRing(), **decay},
            gossip={"algorithm": "gossip", "topology": "ring", **decay},
        )
        numpy.testing.assert_allclose(weights(arms["tracking"]), tracked(4), atol=1e-14)
        numpy.testing.assert_allclose(weights(arms["signs"]), signed(4), atol=1e-14)
        self.assertEqual(arms["signs"].summary["bytes_sent_per_worker"], STEPS * 3 * (6 + 8))
        numpy.testing.assert_array_equal(weights(arms["mine"]), weights(arms["gossip"]))

    def test_noise_does_not_hide_the_contraction(self):
        run = train({"algorithm": samples.Private(), "topology": "ring"})
        self.assertAlmostEqual(run.summary["disagreement_growth"], 1 / 3, places=4)

    def test_every_backend_gives_the_same_bits(self):
        changes = {"mixing.compressor": samples.Mask(), "mixing.gamma": 0.1, "mixing.memory": 0}
        changes |= {"workers": 2, "dataset.config.group_by": "[0, 1, 0, 1]"}
        changes |= {"mixing.allow_divergence": True}
        runs = [train({**changes, "backend": backend}) for backend in ("threads", SIM)]
        runs += [train({**changes, "backend": name}, np=2) for name in ("mpi", "tcp")]
        self.assertEqual(len({run.summary["state_digest"] for run in runs}), 1)

    def test_resume_and_replay_from_the_kept_source(self):
        shutil.copy(samples.__file__, "mine.py")
        noisy = {"algorithm": {"name": "python", "config": {"file": "mine.py", "make": "Noisy()"}}}
        whole = train(noisy)
        train({**noisy, "train.max_steps": 4}, run_dir="stopped")
        resumed = train(noisy, run_dir="stopped", resume=True)
        self.assertEqual(resumed.summary["state_digest"], whole.summary["state_digest"])
        pathlib.Path("mine.py").write_text("raise SystemExit")
        with contextlib.redirect_stderr(io.StringIO()) as said:
            self.assertTrue(whole.replay())
        self.assertRegex(said.getvalue(), "executes Python.*/python/mine.py")

    def test_attributes_survive_a_resume(self):
        method = {"algorithm": stateful.Everything(), "topology": "complete"}
        whole = train(method)
        train({**method, "train.max_steps": 4}, run_dir="with_attributes")
        resumed = train(method, run_dir="with_attributes", resume=True)
        self.assertEqual(resumed.summary["state_digest"], whole.summary["state_digest"])

    def test_importing_the_own_loop_does_not_excuse_global_state(self):
        file = pathlib.Path("counting.py").absolute()
        file.write_text(
            "from starling import Algorithm, DataParallel\n"
            "calls = [0]\n"
            "class Counting(Algorithm):\n"
            "    def start(self, w):\n"
            "        self.mix = w.mixer()\n"
            "    def step(self, w):\n"
            "        calls[0] += 1\n"
            "        w.update(w.g / calls[0])\n"
            "        self.mix(w.x)\n"
        )
        python = {"name": "python", "config": {"file": str(file), "make": "Counting()"}}
        method = {"algorithm": python, "topology": "complete"}
        train({**method, "train.max_steps": 4}, run_dir="counted")
        with self.assertRaisesRegex(starling.Error, "the variable calls"):
            train(method, run_dir="counted", resume=True)

    def test_scratch_memory_is_in_no_digest(self):
        arms = train_arms(
            scratch={"algorithm": stateful.Scratch()}, plain={"algorithm": stateful.Gossip()}
        )
        self.assertEqual(*(arms[name].summary["state_digest"] for name in ("scratch", "plain")))

    def test_by_hand_without_pythonpath_and_without_numbers(self):
        config = {**tracking.TASK, "algorithm": "gossip", "topology": samples.LikeRing()}
        config["mixing"] = {"compressor": tracking.ScaledSign(), "gamma": 0.1}
        pathlib.Path("hand.textproto").write_text(_config.text(config))
        words = ["train", "--config=hand.textproto", "--set=backend.config.mode=TIME_ONLY"]
        with mock.patch.dict(os.environ):
            os.environ.pop("PYTHONPATH", None)
            done = subprocess.run(_installation.command() + words, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("over LikeRing()", done.stdout + done.stderr)

    def test_mistakes_that_need_several_workers_or_the_program(self):
        class Local(starling.Algorithm):
            pass

        for changes, pattern in [
            ({"algorithm": samples.RaisesLate()}, place_of(samples.RaisesLate) + "KeyError"),
            ({"algorithm": samples.DrawsGlobally()}, place_of(samples.DrawsGlobally) + ".*global"),
            ({"algorithm": Local()}, "Local.*writefile"),
            (TIME_ONLY, r"Tracking\(beta=0.5\).*NUMERIC"),
        ]:
            with self.subTest(pattern), self.assertRaisesRegex(starling.Error, pattern):
                train(changes)

    def test_the_example_checks_and_sweeps_from_a_script(self):
        done = subprocess.run([sys.executable, tracking.__file__], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(done.stdout.count(" skipped, 0 failed\n"), 3, done.stdout)
        losses = re.findall(r"^\w+: loss (\d\.\d+)", done.stdout, re.MULTILINE)
        self.assertEqual(len(set(losses)), 2, done.stdout)


class CheckTest(unittest.TestCase):
    def failed(self, part, **options):
        outcomes = starling.check(part, quiet=True, **options)
        return {test for test, outcome in outcomes.items() if outcome == "FAILED"}

    def test_algorithms(self):
        self.assertIn("EstimatingAndRestartingChangeNoBits", self.failed(samples.Forgets()))
        self.assertEqual(self.failed(samples.Deadlocks()), {"PassesADryRun"})

    def test_compressors(self):
        failed = self.failed(samples.FailsOnZeros(), unbiased=True)
        self.assertLessEqual({"SendsZerosAsZeros", "IsRightInTheMeanIfItSaysSo"}, failed)
        self.assertNotIn("AddsMessagesUp", failed)

    def test_plugins_in_cpp_and_wrong_usage(self):
        for words, code in (["topology", "hypercube"], 0), (["topology", "rng"], 2), ([], 2):
            done = subprocess.run([*_installation.command(), "check", *words], capture_output=True)
            self.assertEqual(done.returncode, code, done.stderr)


if __name__ == "__main__":
    unittest.main()
