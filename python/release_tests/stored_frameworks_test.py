"""The frameworks' checkpoints of earlier releases resume, with the script that wrote them."""

import functools
import pathlib
import sys
import unittest

import apis  # noqa: F401 (It finds `workers`.)
import torch
import torch.distributed as dist
import workers

sys.path.insert(0, str(pathlib.Path(__file__).absolute().parents[2] / "tests/releases/stored"))

from script_archives import assert_near, each


class StoredFrameworksTest(unittest.TestCase):
    def check_resumes(self, framework):
        def resume(folder, script):
            wanted = torch.load(folder / f"end.{framework}.{dist.get_rank()}.pt")
            assert_near(script.train(framework, folder, resumes=True), wanted)

        for folder, script in each("frameworks"):
            workers.run(script.WORKERS, functools.partial(resume, folder, script))

    def test_the_trainer_resumes(self):
        self.check_resumes("trainer")

    def test_accelerate_resumes(self):
        self.check_resumes("accelerate")

    def test_lightning_resumes(self):
        self.check_resumes("lightning")

    def test_fabric_resumes(self):
        self.check_resumes("fabric")


if __name__ == "__main__":
    unittest.main()
