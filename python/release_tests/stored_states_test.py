"""What the loops of earlier releases stored, as far as it needs a newer torch than Debian's.

Each archive has the script that the release ran, and that script runs here unedited.
"""

import functools
import json
import pathlib
import sys
import unittest

import site_jobs  # It finds `workers`.
import torch
import torch.distributed as dist
import workers

STORED = pathlib.Path(__file__).absolute().parents[2] / "tests/releases/stored"
sys.path.insert(0, str(STORED))

import loaded_state  # noqa: E402
from loops_test import HAS_FSDP2, LoopsTest  # noqa: E402, F401
from script_archives import assert_near, each, put_back  # noqa: E402


class ScriptsTest(unittest.TestCase):
    def test_checkpoints_in_all_three_forms_resume(self):
        def resume(folder, script):
            wanted = torch.load(folder / f"ends.{dist.get_rank()}.pt")
            # This case loops over steps(), which ends with the average.
            name = "Optimizer diloco distributed"
            wanted[name] = workers.mean(wanted[name])
            found = script.resume(folder)
            # DDP gives the others worker 0's batch norm statistics only in the next forward pass.
            for of_ddp in (one for one in found if one.startswith("DataParallel allreduce")):
                dist.broadcast(found[of_ddp][:12], 0)
            assert_near(found, wanted)

        for folder, script in each("checkpoints"):
            ways = {case[2] for case in script.CASES if case[0] == "DataParallel"}
            self.assertEqual(ways, {"rank_0", "each", "distributed"})
            workers.run(2, functools.partial(resume, folder, script))

    def test_sites_resume_from_their_folders_store_and_states(self):
        for folder, script in each("loop_sites"):
            for case in script.METHODS:
                with self.subTest(folder.name, store=case), site_jobs.sites(2, "embedded") as sites:
                    put_back(folder / case, sites)
                    for site in 0, 1:
                        state = folder / case / f"state.{site}.pt"
                        resume = functools.partial(script.resume, case, f"site{site}", state)
                        sites.start(str(site), 1, resume)
                    for site in 0, 1:
                        wanted = torch.load(folder / case / f"end.{site}.pt")
                        assert_near(sites.results(str(site)), [wanted])

    def test_a_ddp_site_resumes_with_an_exchange_in_flight_in_its_lanes(self):
        for folder, script in each("lanes"):
            for method in script.METHODS:
                with self.subTest(folder.name, method=method), site_jobs.sites(2) as sites:
                    put_back(folder / method, sites)
                    for site, processes in enumerate(script.PROCESSES):
                        state = folder / method / f"state.{site}.pt"
                        resume = functools.partial(script.train, method, f"site{site}", state)
                        sites.start(str(site), processes, resume)
                    ends = [torch.load(folder / method / f"ends.{site}.pt") for site in (0, 1)]
                    average = (ends[0][0] + ends[1][0]) / 2  # with which steps() ends
                    for site in 0, 1:
                        assert_near(sites.results(str(site))[0], average)

    def test_sites_of_low_bandwidth_under_auto_resume_with_their_state(self):
        def resume(folder, script, site):
            with loaded_state.checked():
                return script.resume(f"site{site}", folder / f"state.{site}.pt")

        for folder, script in each("auto_sites"):
            with site_jobs.sites(2) as sites:
                put_back(folder / "disks", sites)
                for site in 0, 1:
                    sites.start(str(site), 1, functools.partial(resume, folder, script, site))
                (fast,), (slow,) = sites.results("0"), sites.results("1")
            self.assertEqual(fast["trained"], list(range(script.SAVED_AT, script.STEPS)))
            self.assertTrue(fast["values"].isfinite().all() and slow["values"].isfinite().all())

    def test_the_history_of_auto_replays_with_its_idle_steps(self):
        def replay(folder, script):
            with loaded_state.replay_that_warns():
                result = script.replay(json.loads((folder / "history.json").read_text()))
            trained = json.loads((folder / "trained.json").read_text())
            self.assertEqual(result["trained"], trained[dist.get_rank()])

        for folder, script in each("auto_sites"):
            workers.run(2, functools.partial(replay, folder, script))

    def test_the_history_of_sites_replays(self):
        def replay(folder, script):
            for case in script.METHODS:
                history = json.loads((folder / case / "history.json").read_text())
                self.assertGreaterEqual(len(history["change"]), 2)  # a loss and a return
                wanted = torch.load(folder / case / f"end.{dist.get_rank()}.pt")
                assert_near(script.replay(case, history), wanted)

        for folder, script in each("loop_sites"):
            workers.run(2, functools.partial(replay, folder, script))


if __name__ == "__main__":
    assert HAS_FSDP2
    unittest.main()
