"""Runs that a release began under method="auto" resume and replay by that release's rule.

Each archive has the script that the release ran, and that script runs here unedited.
"""

import dataclasses
import functools
import pathlib
import sys
import unittest

import site_jobs  # It finds `workers`.
import torch
import torch.distributed as dist
import workers

sys.path.insert(0, str(pathlib.Path(__file__).absolute().parents[2] / "tests/releases/stored"))

from script_archives import assert_as_stored, each, put_back


class OneJobTest(unittest.TestCase):
    def check_cases(self, part):
        def check(folder, cases):
            ends = torch.load(folder / f"ends.{dist.get_rank()}.pt")
            self.assertEqual({*ends["resumed"], *ends["replayed"]}, set(cases.by_name))
            found = {
                "resumed": {name: cases.resume(folder, name) for name in ends["resumed"]},
                "replayed": {name: cases.replay(folder, name) for name in ends["replayed"]},
            }
            assert_as_stored(found, ends, folder)

        for folder, script in each(part):
            workers.run(script.CASES.processes, functools.partial(check, folder, script.CASES))

    def test_what_torch_save_wrote_resumes_and_its_histories_replay(self):
        self.check_cases("auto_saves")

    def test_distributed_checkpoints_resume_and_their_histories_replay(self):
        self.check_cases("auto_distributed")

    def test_four_processes_on_two_nodes_resume_and_replay(self):
        self.check_cases("auto_nodes")

    def test_a_run_that_was_saved_while_measuring_trains_past_its_first_choice(self):
        """That choice depends on timing, so only the run's own history can repeat it."""

        def check(folder, cases):
            longer = dataclasses.replace(cases.by_name["measuring"], steps=24)
            cases = dataclasses.replace(cases, by_name={"longer": longer})
            job = cases.job("longer", seed=2)
            job.load(folder / "measuring")
            end = job.train()
            self.assertEqual(end["trained"], list(range(longer.saved_at, longer.steps)))
            workers.assert_same(end["average"], workers.mean(end["average"]), 0)
            replay = cases.job("longer", seed=2, faults=job.history)
            replay.load(folder / "measuring")
            torch.testing.assert_close(replay.train(), end, rtol=0, atol=0)

        for folder, script in each("auto_saves"):
            workers.run(script.CASES.processes, functools.partial(check, folder, script.CASES))


class SitesTest(unittest.TestCase):
    def test_they_resume_from_their_folders_store_and_checkpoints(self):
        for folder, script in each("auto_labs"):
            for name in script.CASES:
                with self.subTest(folder.name, case=name), site_jobs.sites(2) as sites:
                    put_back(folder / name / "disks", sites)
                    for site in 0, 1:
                        resume = functools.partial(script.resume, folder, name, site, f"site{site}")
                        sites.start(str(site), script.processes_of_site(name), resume)
                    found = sites.results("0") + sites.results("1")
                    assert_as_stored(found, torch.load(folder / name / "resumed.pt"), folder)

    def test_their_histories_replay(self):
        def replay(folder, script, name):
            wanted = torch.load(folder / name / f"replayed.{dist.get_rank()}.pt")
            assert_as_stored(script.replay(folder, name), wanted, folder)

        for folder, script in each("auto_labs"):
            for name in [name for name, case in script.CASES.items() if case.has_history]:
                with self.subTest(folder.name, case=name):
                    processes = 2 * script.processes_of_site(name)
                    workers.run(processes, functools.partial(replay, folder, script, name))


if __name__ == "__main__":
    unittest.main()
