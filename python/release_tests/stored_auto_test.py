"""Runs that a release began under method="auto" resume and replay.

Each archive has the script that the release ran. It begins with the stored state. With the
release's compressor and rule, it also ends at the release's bits.
"""

import dataclasses
import functools
import pathlib
import sys
import unittest
from unittest import mock

import site_jobs  # It finds `workers`.
import torch
import torch.distributed as dist
import workers

sys.path.insert(0, str(pathlib.Path(__file__).absolute().parents[2] / "tests/releases/stored"))

import loaded_state
from script_archives import assert_as_stored, each, put_back

# What CHANGELOG.md tells the scripts of these cases to pass.
SETTINGS = {
    "low_bandwidth": {},
    "own_optimizer": {"optimizer.name": "sgd", "optimizer.config.lr": 0.09},
}


def with_one_bit(script, name):
    """Gives a case of sites what CHANGELOG.md says to pass for the release's compressor."""
    case = script.CASES[name]
    settings = {"mixing.compressor.name": "one_bit"}
    if case.dtype is torch.bfloat16:
        settings["mixing.memory"] = 1
    return mock.patch.dict(script.CASES, {name: dataclasses.replace(case, settings=settings)})


def upgraded(cases):
    by_name = {
        name: dataclasses.replace(case, settings=SETTINGS.get(name, case.settings))
        for name, case in cases.by_name.items()
    }
    return dataclasses.replace(cases, by_name=by_name)


def assert_has_trained(end, first_step, case):
    assert end["trained"] == list(range(first_step, case.steps)), end["trained"]
    assert end["average"].isfinite().all()


class OneJobTest(unittest.TestCase):
    def check_cases(self, part):
        def check(folder, cases):
            for name, case in cases.by_name.items():
                if case.saver:
                    with loaded_state.checked(case.saver.is_exact):
                        assert_has_trained(cases.resume(folder, name), case.saved_at, case)
                if case.has_history:
                    with loaded_state.replay_that_warns():
                        assert_has_trained(cases.replay(folder, name), 0, case)

        for folder, script in each(part):
            cases = upgraded(script.CASES)
            workers.run(cases.processes, functools.partial(check, folder, cases))

    def test_what_torch_save_wrote_resumes_and_its_histories_replay(self):
        self.check_cases("auto_saves")

    def test_distributed_checkpoints_resume_and_their_histories_replay(self):
        self.check_cases("auto_distributed")

    def test_a_distributed_checkpoint_of_low_bandwidth_resumes_with_its_state(self):
        def check(folder, script):
            with loaded_state.checked():
                states = script.resume(folder)
            self.assertEqual(list(states), list(range(script.SAVED_AT, script.STEPS)))
            saved = torch.load(folder / f"state.{dist.get_rank()}.pt")
            torch.testing.assert_close(states[script.SAVED_AT], saved, rtol=0, atol=0)

        for folder, script in each("auto_checkpoint"):
            workers.run(script.PROCESSES, functools.partial(check, folder, script))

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
    def resumed(self, folder, script, name, context):
        def resume(site):
            with context():
                return script.resume(folder, name, site, f"site{site}")

        with site_jobs.sites(2) as sites:
            put_back(folder / name / "disks", sites)
            for site in 0, 1:
                sites.start(
                    str(site), script.processes_of_site(name), functools.partial(resume, site)
                )
            return sites.results("0") + sites.results("1")

    def test_they_resume_from_their_folders_store_and_checkpoints(self):
        for folder, script in each("auto_labs"):
            for name, case in script.CASES.items():
                with self.subTest(folder.name, case=name):
                    found = self.resumed(folder, script, name, loaded_state.checked)
                    assert_has_trained(found[0], case.saved_at, case)
                    if not loaded_state.has_earlier_rule(folder):
                        as_released = functools.partial(with_one_bit, script, name)
                        found = self.resumed(folder, script, name, as_released)
                        assert_as_stored(found, torch.load(folder / name / "resumed.pt"), folder)

    def test_their_histories_replay(self):
        def replay(folder, script, name):
            wanted = torch.load(folder / name / f"replayed.{dist.get_rank()}.pt")
            with loaded_state.replay_that_warns():
                self.assertEqual(script.replay(folder, name)["trained"], wanted["trained"])
            if not loaded_state.has_earlier_rule(folder):
                with with_one_bit(script, name):
                    assert_as_stored(script.replay(folder, name), wanted, folder)

        for folder, script in each("auto_labs"):
            for name in [name for name, case in script.CASES.items() if case.has_history]:
                with self.subTest(folder.name, case=name):
                    processes = 2 * script.processes_of_site(name)
                    workers.run(processes, functools.partial(replay, folder, script, name))


if __name__ == "__main__":
    unittest.main()
