"""FSDP2 under the frameworks on emulated GPUs, where Accelerate needs no patch."""

import unittest

import gpus  # noqa: F401

# isort: split
from sharded_jobs import check_against_unsharded


class ShardedTest(unittest.TestCase):
    def test_the_trainer(self):
        check_against_unsharded("trainer")

    def test_accelerate(self):
        check_against_unsharded("accelerate")

    def test_lightning(self):
        check_against_unsharded("lightning")


if __name__ == "__main__":
    unittest.main()
