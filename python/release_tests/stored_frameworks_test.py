"""The frameworks' checkpoints of earlier releases resume, with the script that wrote them."""

import functools
import pathlib
import sys
import unittest

import site_jobs  # It finds `workers`.
import starling
import torch
import torch.distributed as dist
import workers

sys.path.insert(0, str(pathlib.Path(__file__).absolute().parents[2] / "tests/releases/stored"))

import loaded_state
from script_archives import assert_near, each


class StoredFrameworksTest(unittest.TestCase):
    def check_resumes(self, framework):
        def resume(folder, script):
            wanted = torch.load(folder / f"end.{framework}.{dist.get_rank()}.pt")
            assert_near(script.train(framework, folder, resumes=True), wanted)

        for folder, script in each("frameworks"):
            workers.run(script.WORKERS, functools.partial(resume, folder, script))
        for folder, script in each("fsdp2"):
            if framework in script.FRAMEWORKS:
                workers.run(script.PROCESSES, functools.partial(resume, folder, script))

    def check_auto_resumes(self, part):
        def resume(folder, script, framework):
            with loaded_state.checked():
                script.train(framework, folder, resumes=True)

        for folder, script in each(part):
            for framework in script.FRAMEWORKS:
                with self.subTest(folder.name, framework=framework):
                    job = functools.partial(resume, folder, script, framework)
                    workers.run(script.PROCESSES, job)

    def test_auto_resumes_on_two_nodes(self):
        self.check_auto_resumes("auto_frameworks")

    def test_auto_resumes_on_two_nodes_with_fsdp2(self):
        self.check_auto_resumes("auto_fsdp2")

    def test_the_trainer_resumes(self):
        self.check_resumes("trainer")

    def test_accelerate_resumes(self):
        self.check_resumes("accelerate")

    def test_lightning_resumes(self):
        self.check_resumes("lightning")

    def test_fabric_resumes(self):
        self.check_resumes("fabric")

    def test_an_adapter_at_sites_resumes_only_on_its_base_model(self):
        def with_other_base(folder, script, site):
            with self.assertRaisesRegex(starling.ConfigError, "its checkpoint in the frozen"):
                script.train(0, site, folder, resumes=True, base_seed=2)

        for folder, script in each("adapter_sites"):
            assert_near(script.at_both_sites(folder, resumes=True), torch.load(folder / "ends.pt"))
            with site_jobs.sites(2) as sites:
                job = functools.partial(with_other_base, folder, script, sites.folder(0))
                sites.start("0", 1, job)
                sites.results("0")


if __name__ == "__main__":
    unittest.main()
