"""Runs with min_workers that are slow, suspended, started out of order, or lose a worker."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import time
import unittest
from pathlib import Path

from tests import kills, starling
from tests.netcluster import sites
from tests.sites import site_run

BASE = site_run.PACED + "min_workers: 2\n"
GOSSIP = BASE + site_run.GOSSIP
TIMEOUT = 8  # the least that mixing.timeout_seconds allows

SPARSE_DILOCO = """
algorithm { name: "diloco" config { outer_lr: 1 outer_momentum: 0 } }
mixing {
  compressor {
    name: "top_k"
    config { fraction: 0.1 tiles: true fixed_count: true mean: SENDERS values { name: "bins" } }
  }
  memory: 0.95 every_steps: 4
}
"""


def steps(count):
    return f"--set=train.max_steps={count}"


class SitesTest(unittest.TestCase):
    def sites(self, config):
        net = self.enterContext(sites.Sites(3))
        run = site_run.SiteRun(net, config, flags=site_run.shared_store())
        run.patience = 100
        return run

    def test_a_slow_site_is_waited_for(self):
        config = BASE + 'algorithm { name: "diloco" }'
        config += f"mixing {{ every_steps: 8 timeout_seconds: {TIMEOUT} }}"
        # Each pause is short, but together they keep the others waiting beyond the timeout.
        pauses = (f"pause {{ worker: 2 at_step: {step} seconds: 2.5 }}" for step in range(2, 6))
        run = self.sites(config + f"faults {{ {' '.join(pauses)} }}")
        self.assertEqual(run.train(steps(16)), [0] * 3, run.logs())
        eras = run.records(0, "eras.jsonl")
        self.assertEqual([era["workers"] for era in eras], [[0, 1, 2]], run.logs())
        # A replay would pause again.
        result, calm = starling.train(config, steps(16), binary=run.binary)
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(*(starling.summary(each)["state_digest"] for each in (run.path(0), calm)))

    def test_sites_save_without_the_store_and_the_run_resumes_from_that(self):
        config = BASE + 'algorithm { name: "diloco" } mixing { every_steps: 4 }'
        run = site_run.SiteRun(
            self.enterContext(sites.Sites(3)), config, flags=["--store=embedded"]
        )
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        status = json.loads(run.net.run(2, [run.binary, "status", "--site=site", "--json"]).stdout)
        self.assertEqual((status["run_name"], status["members"]), ("run", [0, 1, 2]))
        for number in signal.SIGSTOP, signal.SIGKILL:  # The store ends with site 0.
            run.net.signal(0, number)
        for site in 1, 2:
            run.processes[site].send_signal(signal.SIGTERM)
        self.assertEqual(run.codes()[1:], [75] * 2, run.logs())
        for site in 1, 2:
            self.assertEqual(site_run.writers(run.manifest(site)), [site], run.logs())
        saved = max(map(run.step, range(3)))
        self.assertEqual(run.train(steps(saved + 8)), [0] * 3, run.logs())
        self.assertEqual(run.records(0, "eras.jsonl")[-1]["step"], saved)
        site_run.check_replay(run.path(0), run.binary)

    def test_with_new_folders_the_furthest_site_wins_although_it_comes_last(self):
        run = self.sites(GOSSIP)
        self.assertEqual(run.train(steps(20)), [0] * 3, run.logs())
        backups = [shutil.copytree(run.path(site), starling.scratch() + "/run") for site in (0, 1)]
        self.assertEqual(run.train(steps(60)), [0] * 3, run.logs())
        # Lines hold times, so a step that was made again would differ.
        lines = {line for line in run.text(2, "metrics.jsonl").split("\n") if "train/loss" in line}
        eras = run.records(2, "eras.jsonl")

        run.make_folders(site_run.shared_store())
        for site, backup in enumerate(backups):
            shutil.rmtree(run.path(site))
            shutil.copytree(backup, run.path(site))
            run.start(site, steps(90))
            run.await_worker(site)
        self.assertFalse(sites.wait_until(lambda: run.step(0) > 20, 1), run.logs())
        run.start(2, steps(90))
        self.assertEqual(run.codes(), [0] * 3, run.logs())
        self.assertEqual(run.records(0, "eras.jsonl")[: len(eras)], eras)
        self.assertEqual(run.records(0, "eras.jsonl")[len(eras)]["step"], 60)
        self.assertLessEqual(lines, set(run.text(0, "metrics.jsonl").split("\n")))
        run.check_record()

    def test_a_suspended_run_goes_on(self):
        run = self.sites(
            GOSSIP + f"mixing {{ timeout_seconds: {TIMEOUT} }}"
            'backend { name: "tcp" config { silence_seconds: 4 } }'
        )
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        for site in range(3):
            run.net.signal(site, signal.SIGSTOP)
        time.sleep(TIMEOUT + 1)
        for site in range(3):
            run.net.signal(site, signal.SIGCONT)
        for _ in range(2):  # The first may have been under way.
            run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.finish(30), [0] * 3, run.logs())
        run.check_record()

    def test_a_late_starter_learns_of_the_end(self):
        run = self.sites(GOSSIP)
        self.assertEqual(run.train(steps(10)), [0] * 3, run.logs())
        shutil.rmtree(run.path(1))
        said = len(run.net.log(1))
        run.start(1, steps(10))
        self.assertEqual(run.processes[1].wait(30), 0, run.logs())  # Absent sites get 60 s.
        self.assertIn("has ended", run.net.log(1)[said:])
        self.assertEqual(run.text(1, "summary.json"), run.text(0, "summary.json"))
        self.assertEqual(run.text(1, "STATUS").strip(), "done")

    def test_push_sum_goes_back_to_a_checkpoint_in_the_same_processes(self):
        run = self.sites(BASE + 'algorithm { name: "push_sum" } topology { name: "random_push" }')
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        pids = run.pids([0, 1])
        run.net.kill(2)
        run.await_checkpoint([0, 1])
        run.start(2)
        run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.pids([0, 1]), pids)
        self.assertEqual(run.finish(30), [0] * 3, run.logs())
        self.assertRegex(run.text(0, "config.textproto"), r"leave \{\s+worker: 2\b")
        run.check_record()


class SharedDirectoryTest(unittest.TestCase):
    def test_all_reduce_survives_its_coordinator(self):
        self.check_survives_its_coordinator('algorithm { name: "allreduce" }')

    def test_compressed_diloco_survives_its_coordinator(self):
        self.check_survives_its_coordinator(SPARSE_DILOCO)

    def check_survives_its_coordinator(self, method):
        run, log = Path(starling.scratch(), "run"), Path(starling.scratch(), "log")
        config = starling.write(BASE + method + 'backend { name: "tcp" }')
        command = ["train", f"--config={config}", f"--run_dir={run}", "--np=3", "--resume"]
        with log.open("w") as file:
            process = subprocess.Popen(
                [starling.LIGHT_BINARY, *command],
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=subprocess.STDOUT,
            )
        self.addCleanup(self.end, process)

        def await_checkpoint_of_all(eras):
            def has_one():
                self.assertIsNone(process.poll(), log.read_text())
                new = site_run.records(run / "eras.jsonl")[eras:]
                saved = site_run.latest_manifest(run)
                is_whole = site_run.writers(saved) == [0, 1, 2]
                return new and is_whole and saved["step"] > new[-1]["step"]

            self.assertTrue(sites.wait_until(has_one, 100), log.read_text())

        await_checkpoint_of_all(0)
        before = site_run.workers_below(process.pid)
        eras, reached = len(site_run.records(run / "eras.jsonl")), site_run.logged_step(run)
        os.kill(before[0], signal.SIGKILL)
        await_checkpoint_of_all(eras)
        after = site_run.workers_below(process.pid)
        self.assertEqual((after[1], after[2]), (before[1], before[2]), log.read_text())
        site_run.check_no_step_again(site_run.records(run / "eras.jsonl")[eras:], reached)
        self.assertRegex(
            log.read_text(), r"worker 0 was lost after step \d+ \(ended by signal 9 \(Killed\)\)"
        )

        process.terminate()
        self.assertEqual(process.wait(100), 75, log.read_text())
        last = site_run.latest_manifest(run)["step"] + 30
        result = starling.run(*command, steps(last), binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertIn(0, starling.summary(run)["lost_workers"])
        self.assertIn("change {", site_run.read(run / "config.textproto"))
        site_run.check_gapless(run)
        site_run.check_replay(run, starling.LIGHT_BINARY)

    @staticmethod
    def end(process):
        if process.poll() is None:
            for pid in reversed(kills.descendants(process.pid)):  # Parents would restart children.
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            process.wait()


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
