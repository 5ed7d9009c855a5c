"""Parts in Python inside the user's own process: starling.Optimizer and starling.topology."""

import os
import random
import subprocess
import sys
import tempfile
import unittest

import numpy
import starling
import torch
from support import LR, STEPS, place_of, samples, signed, tracked, tracking

SGD = {"name": "sgd", "config": {"lr": LR}}


def join(file, rank, workers):
    torch.distributed.init_process_group(
        "gloo", init_method="file://" + file, rank=rank, world_size=workers
    )


def trained(method):
    """Returns this process's parameters after a loop of its own."""
    net = samples.Net()
    optimizer = starling.Optimizer(net, {"optimizer": SGD, **method})
    for _ in range(STEPS):
        optimizer.zero_grad()
        net(*samples.data[torch.distributed.get_rank()]).backward()
        optimizer.step()
    optimizer.close()
    return net.weight.detach().numpy()


def settings():
    return (
        torch.get_num_threads(),
        torch.get_rng_state().tolist(),
        numpy.random.get_state()[1].tolist(),
        random.getstate(),
        torch.random.fork_rng,
        numpy.random.default_rng,
        subprocess._USE_VFORK,
        list(sys.path),
        sys.dont_write_bytecode,
    )


def be_one_of_two(file, rank):
    join(file, rank, 2)
    torch.set_num_threads(3)
    before = settings()
    x = trained({"algorithm": tracking.Tracking(beta=0.5), "topology": tracking.Hops()})
    numpy.testing.assert_allclose(x, tracked(2)[rank], atol=1e-14)
    x = trained({"algorithm": "allreduce", "mixing": {"compressor": tracking.ScaledSign()}})
    numpy.testing.assert_allclose(x, signed(2)[rank], atol=1e-14)
    starling.topology(samples.Pairs(), 4)  # draws from NumPy's global generator
    assert settings() == before
    with unittest.TestCase().assertRaisesRegex(starling.ConfigError, "Deadlocks.*worker 0 waits"):
        trained({"algorithm": samples.Deadlocks(), "topology": "ring"})


class InProcessTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"))
        join(cls.folder + "/alone", 0, 1)

    def test_two_workers_follow_the_formulas_and_keep_their_settings(self):
        words = [sys.executable, __file__, self.folder + "/two"]
        workers = [subprocess.Popen([*words, str(rank)]) for rank in range(2)]
        self.assertEqual([worker.wait() for worker in workers], [0, 0])

    def test_a_class_needs_no_file(self):
        class Scaled(starling.Algorithm):
            def __init__(self, factors):
                self.factor = factors["a"][0]

            def step(self, w):
                w.update(self.factor * w.g)

        x = trained({"algorithm": Scaled({"a": (numpy.float64(0.5),)}), "topology": "ring"})
        left = (1 - LR * 0.5 * samples.CURVATURE[0]) ** STEPS
        numpy.testing.assert_allclose(x, (1 - left) * samples.CENTER[0], atol=1e-14)

    def test_mistakes_name_class_and_line(self):
        for kind, words in [
            (samples.Assigns, "self.last is assigned"),
            (samples.Rebinds, "w.x cannot be assigned"),
            (samples.Replaces, "w.x has got other memory"),
            (samples.MixesAPart, "expected a vector like w.x"),
            (samples.UpdatesEarly, "w.x is being mixed"),
            (samples.UpdatesTwice, "once per step"),
            (samples.NeverEnds, "does not end"),
            (samples.IgnoresOptimizer, "optimizer would be ignored"),
            (samples.LateState, "belongs in start"),
            (samples.Varies, "must not depend on the values"),
            (samples.Rounds, "workers would disagree"),
            (samples.Misshapes, "a tensor of shape"),
            (samples.FailsOnZeros, "ZeroDivisionError"),
        ]:
            adam = {**SGD, "name": "adam"}
            method = {"algorithm": kind(), "topology": "ring", "optimizer": adam}
            if issubclass(kind, starling.Compressor):
                method = {"algorithm": "allreduce", "mixing": {"compressor": kind()}}
            with self.subTest(kind.__name__):
                with self.assertRaisesRegex(starling.Error, f"{place_of(kind)}.*{words}"):
                    trained(method)

    def test_topologies(self):
        rounds = starling.topology(samples.Pairs(), 6, seed=3)
        self.assertEqual(rounds.shape, (1, 6, 6), "the period is cut to the shortest")
        numpy.testing.assert_array_equal(rounds, starling.topology(samples.Pairs(), 6, seed=3))
        for part, workers, pattern in [
            (samples.Pairs(), 5, "not 5; nearest: 4 or 6"),
            (samples.Leaks(), 4, place_of(samples.Leaks) + ".*sums to 0.9"),
            (samples.TooLarge(), 4, place_of(samples.TooLarge) + r".*shape \[5, 5\]"),
            (samples.Unseeded(), 4, place_of(samples.Unseeded) + ".*would disagree"),
            (tracking.ScaledSign(), 4, "ScaledSign is no topology"),
        ]:
            with self.subTest(pattern), self.assertRaisesRegex(starling.ConfigError, pattern):
                starling.topology(part, workers)

    def test_objects_that_a_config_cannot_describe(self):
        changed = tracking.Tracking()
        changed.beta = 0.1
        for part, pattern in (changed, "after construction"), (tracking.Tracking(len), "numbers"):
            with self.assertRaisesRegex(starling.ConfigError, pattern):
                part._as_config()


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[2].isdigit():
        be_one_of_two(sys.argv[1], int(sys.argv[2]))
    else:
        unittest.main()
