"""The column for GPUs in docs/combinations.md agrees with what trains on emulated GPUs."""

import unittest

import gpus  # noqa: F401

# isort: split
from combination_jobs import Job
from combinations import check, column
from workers import on


class GpusTest(unittest.TestCase):
    @on(2)
    def test_methods_and_frameworks(self):
        check(column("GPUs"), Job.train)


if __name__ == "__main__":
    unittest.main()
