"""State outside w.state is restored or refused, here in the own loop."""

import argparse
import importlib
import io
import os
import pathlib
import sys
import tempfile
import unittest
import warnings
from unittest import mock

import starling
import stateful
import torch
from support import LR, samples

ENTRY = "algorithm/python_attributes"
COUNTER = """
calls = 0

def count():
    global calls
    calls = calls + 1
"""


class Loop:
    def __init__(self, part):
        method = {"algorithm": part, "topology": "ring"}
        if isinstance(part, starling.Compressor):
            method = {"algorithm": "allreduce", "mixing": {"compressor": part}}
        self.net = samples.Net()
        sgd = {"name": "sgd", "config": {"lr": LR}}
        self.optimizer = starling.Optimizer(self.net, {"optimizer": sgd, **method})

    def run(self, steps):
        for _ in range(steps):
            self.optimizer.zero_grad()
            self.net(*samples.data[0]).backward()
            self.optimizer.step()
        return self

    def saved(self):
        file = io.BytesIO()
        torch.save([self.net.state_dict(), self.optimizer.state_dict()], file)
        self.optimizer.close()
        return torch.load(io.BytesIO(file.getvalue()))

    def load(self, saved):
        self.net.load_state_dict(saved[0])
        self.optimizer.load_state_dict(saved[1])
        return self

    def weights(self):
        self.optimizer.close()
        return self.net.weight.tolist()


class Parsing(stateful.Gossip):
    def start(self, w):
        super().start(w)
        self.kept = []

    def step(self, w):
        self.kept[:] = [argparse.Namespace(), torch.int8]
        super().step(w)


def engine_of(saved):
    return saved[1]["starling"]["engine"]


def setUpModule():
    file = tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")) + "/alone"
    torch.distributed.init_process_group("gloo", init_method="file://" + file, rank=0, world_size=1)


class AttributesTest(unittest.TestCase):
    def setUp(self):
        caught = warnings.catch_warnings()
        caught.__enter__()
        self.addCleanup(caught.__exit__)
        warnings.filterwarnings("error", "starling:")

    def test_resumes_are_exact(self):
        for kind in (*stateful.SAVED, stateful.Everything, stateful.Scratch):
            with self.subTest(kind.__name__):
                first = Loop(kind()).run(4).saved()
                second = Loop(kind()).load(first).run(3).saved()
                resumed = Loop(kind()).load(second).run(3).weights()
                self.assertEqual(resumed, Loop(kind()).run(10).weights())

    def test_a_running_loop_goes_back(self):
        saved = Loop(stateful.Everything()).run(4).saved()
        again = Loop(stateful.Everything()).run(7).load(saved).run(2)
        self.assertEqual(again.weights(), Loop(stateful.Everything()).run(6).weights())

    def test_declared_state_needs_no_entry(self):
        self.assertNotIn(ENTRY, engine_of(Loop(samples.Noisy()).run(2).saved()))

    def test_a_checkpoint_without_attributes_resumes_with_a_warning(self):
        saved = Loop(stateful.Scratch()).run(4).saved()
        del engine_of(saved)[ENTRY]
        with self.assertWarnsRegex(UserWarning, r"earlier values of self\.buffer.*w\.state"):
            resumed = Loop(stateful.Scratch()).load(saved).run(2).weights()
        self.assertEqual(resumed, Loop(stateful.Gossip()).run(6).weights())

    def test_a_librarys_objects_load_only_if_the_user_trusts_the_checkpoint(self):
        saved = Loop(Parsing()).run(2).saved()
        refusal = "Parsing holds argparse.Namespace.*STARLING_TRUST_CHECKPOINTS=1"
        with self.assertRaisesRegex(starling.Error, refusal):
            Loop(Parsing()).load(saved)
        with mock.patch.dict(os.environ, STARLING_TRUST_CHECKPOINTS="1"):
            resumed = Loop(Parsing()).load(saved).run(2).weights()
        self.assertEqual(resumed, Loop(Parsing()).run(4).weights())

    @mock.patch.dict(os.environ, STARLING_TRUST_CHECKPOINTS="1")
    def test_what_is_no_state_is_refused_in_a_trusted_checkpoint_too(self):
        warnings.simplefilter("ignore")
        for old, new in [
            (b'"torch type", "torch.int8"', b'"named", "os", "environ"'),
            (b"torch.int8", b"torch.load"),
            (b'"argparse", "Namespace"', b'"threading", "Thread"'),
        ]:
            saved = Loop(Parsing()).run(2).saved()
            engine_of(saved)[ENTRY] = engine_of(saved)[ENTRY].replace(old.hex(), new.hex())
            with self.subTest(new), self.assertRaisesRegex(starling.Error, "damaged"):
                Loop(Parsing()).load(saved)

    def test_damage_is_refused(self):
        saved = Loop(stateful.Tensors()).run(2).saved()
        engine_of(saved)[ENTRY] = engine_of(saved)[ENTRY][:-2]
        with self.assertRaisesRegex(starling.Error, "saved attributes are damaged"):
            Loop(stateful.Tensors()).load(saved)

    def test_what_cannot_be_saved_trains_and_only_its_resume_is_refused(self):
        for kind, twin, words in [
            (stateful.Counts, stateful.ByStep, "iterator in self.steps"),
            (stateful.Yields, stateful.ByPower, "iterator in self.steps"),
            (stateful.InClass, stateful.InAttribute, "changes InClass.momenta,"),
            (stateful.ListInClass, stateful.ByStep, "changes ListInClass.history"),
        ]:
            with self.subTest(kind.__name__), warnings.catch_warnings():
                warnings.simplefilter("ignore")
                problem = rf"cannot be resumed.*{words}.*w\.state"
                with self.assertWarnsRegex(UserWarning, f"{kind.__name__}.*{problem}"):
                    loop = Loop(kind()).run(5)
                saved = loop.saved()
                self.assertEqual(loop.weights(), Loop(twin()).run(5).weights())
                with self.assertRaisesRegex(starling.Error, problem):
                    Loop(kind()).load(saved)

    def test_what_cannot_be_saved_is_refused_at_once(self):
        # A compressor serves all workers, so its state would be wrong without a resume too.
        for kind, words in [
            (stateful.WarmsUp, r"changes self.statistics\['calls'\]"),
            (stateful.KeepsResidual, "changes self.buffers"),
            (stateful.KeepsMaximum, "changes self.buffers"),
        ]:
            with self.subTest(kind.__name__), warnings.catch_warnings():
                warnings.simplefilter("ignore")
                with self.assertRaisesRegex(starling.Error, rf"{kind.__name__}.*{words}.*w\.state"):
                    Loop(kind()).run(2)

    def test_an_iterator_that_moves_late_stops_the_resume(self):
        with self.assertWarnsRegex(UserWarning, "cannot be resumed"):
            saved = Loop(stateful.CountsLate()).run(6).saved()
        with self.assertRaisesRegex(starling.Error, r"iterator in self.steps.*w\.state"):
            Loop(stateful.CountsLate()).load(saved)

    def test_cached_code_starts_anew_with_a_warning(self):
        with self.assertWarnsRegex(UserWarning, "cannot hold the changes of self.rules"):
            saved = Loop(stateful.CachesCode()).run(4).saved()
        with self.assertWarnsRegex(UserWarning, "cannot hold the changes of self.rules"):
            resumed = Loop(stateful.CachesCode()).load(saved).run(2).weights()
        self.assertEqual(resumed, Loop(stateful.Gossip()).run(6).weights())

    def test_the_variables_of_a_library_are_not_watched_wherever_pip_has_put_it(self):
        folder = pathlib.Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
        (folder / "by_pip-1.0.dist-info").mkdir()
        (folder / "by_pip-1.0.dist-info/RECORD").write_text("by_pip.py,,\n")

        def run_with(name):
            (folder / f"{name}.py").write_text(COUNTER)
            importlib.invalidate_caches()
            counter = importlib.import_module(name)

            class Counting(stateful.Gossip):
                def step(self, w):
                    counter.count()
                    super().step(w)

            Loop(Counting()).run(6).saved()

        with mock.patch.object(sys, "path", [*sys.path, str(folder)]):
            run_with("by_pip")
            with self.assertWarnsRegex(UserWarning, "the variable calls"):
                run_with("by_hand")

    def test_a_compressor_may_keep_caches_and_statistics(self):
        weights = Loop(stateful.CachingCompressor()).run(9).weights()
        self.assertEqual(weights, Loop(stateful.Gossip()).run(9).weights())


if __name__ == "__main__":
    unittest.main(verbosity=2)
