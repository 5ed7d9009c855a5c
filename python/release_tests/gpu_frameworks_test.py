"""FSDP2 under the frameworks on emulated GPUs, where Accelerate needs no patch."""

import functools
import unittest

import gpus  # noqa: F401

# isort: split
import workers
from dropped_trainings import check_freed
from sharded_jobs import ShardedJob, check_against_unsharded, warm_up


def setUpModule():
    warm_up()


class ShardedTest(unittest.TestCase):
    def test_the_trainer(self):
        check_against_unsharded("trainer")

    def test_accelerate(self):
        check_against_unsharded("accelerate")

    def test_lightning(self):
        check_against_unsharded("lightning")


class DroppedTest(unittest.TestCase):
    def test_finished_trainings_are_freed(self):
        def train(framework):
            ShardedJob(framework, 1).run(framework)

        for framework in "trainer", "lightning":
            workers.run(2, functools.partial(check_freed, functools.partial(train, framework)))


if __name__ == "__main__":
    unittest.main()
