"""Rarer situations of runs at sites, which take too long for CI. They need root and etcd."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import signal
import time
import unittest
from pathlib import Path

from tests import starling
from tests.netcluster import sites
from tests.sites import site_run

MODEL = """
import torch

class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.first = torch.nn.Linear(8, 800)
        self.frozen = torch.nn.Linear(800, 800).requires_grad_(False)  # more than one piece
        self.norm = torch.nn.BatchNorm1d(800)
        self.last = torch.nn.Linear(800, 4)

    def forward(self, x):
        return self.last(self.norm(self.frozen(self.first(x))))
"""

CLASSES = """
name: "sites" workers: 3
optimizer { name: "sgd" config { lr: 0.001 } }
dataset { name: "synthetic_classification" config { shape: 8 classes: 4 test_examples: 48 } }
train { local_batch_size: 4 max_steps: 4 log_every_steps: 1 }
"""


def etcd_of(run: site_run.SiteRun, site: int) -> list[int]:
    return [pid for pid, name in run.net.processes(site).items() if name == "etcd"]


class SituationsTest(unittest.TestCase):
    def sites(self, config: str, binary: str = starling.LIGHT_BINARY) -> site_run.SiteRun:
        net = self.enterContext(sites.Sites(3, sites.Link(delay=0.01), open_ports=site_run.PORTS))
        return site_run.SiteRun(net, config, binary)

    def test_frozen_weights_come_from_a_site_that_has_them(self) -> None:
        self.check_frozen_weights('algorithm { name: "allreduce" }')

    def test_frozen_weights_are_copied_between_fixed_sites_too(self) -> None:
        self.check_frozen_weights('algorithm { name: "sgp" } topology { name: "ring" }')

    def check_frozen_weights(self, method: str) -> None:
        model = starling.write(MODEL, "net.py")
        run = self.sites(
            CLASSES
            + method
            + f'model {{ name: "python" config {{ file: "{model}" net: "Net()" }} }}',
            starling.BINARY,
        )
        self.assertEqual(run.train(), [0] * 3, run.logs())
        run.path(0, "checkpoints/frozen.safetensors").unlink()
        os.truncate(run.path(2, "checkpoints/frozen.safetensors"), 100000)
        self.assertEqual(run.train("--set=train.max_steps=8"), [0] * 3, run.logs())
        run.check_record()

    def test_every_site_exports_all_stages_of_a_pipeline(self) -> None:
        stages = 'pipeline { stages: 3 } model { name: "mlp" config { hidden: [12, 10, 8] } }'
        run = self.sites(CLASSES + stages + 'algorithm { name: "allreduce" }', starling.BINARY)
        self.assertEqual(run.train(), [0] * 3, run.logs())
        self.assertEqual(run.train("--set=train.max_steps=8"), [0] * 3, run.logs())
        run.check_record()

    def test_a_late_site_joins_and_a_frozen_coordinator_is_replaced(self) -> None:
        run = self.sites(
            site_run.CONFIG + "min_workers: 2 checkpoint { every_steps: 10 }"
            'mixing { timeout_seconds: 10 } backend { name: "tcp" config { silence_seconds: 5 } }'
        )
        for site in 1, 2:
            run.start(site)
        run.await_checkpoint([1, 2])
        with run.undisturbed([1, 2]):
            run.start(0, "--run_dir=other")
            self.assertEqual(run.processes[0].wait(120), 2)
            self.assertIn('--run_dir ends in "run"', run.net.log(0))
            run.start(0)
            run.await_checkpoint([0, 1, 2])
        with run.undisturbed([0, 2]):
            run.net.signal(1, signal.SIGSTOP)
            run.await_checkpoint([0, 2])
            run.net.signal(1, signal.SIGCONT)
            run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.finish(), [0] * 3, run.logs())
        run.check_record()

    def test_lost_files_and_the_loss_of_all_of_etcd(self) -> None:
        run = self.sites(site_run.CONFIG + "min_workers: 3 checkpoint { every_steps: 10 }")
        for site in range(3):
            run.start_store(site)  # Without it a site alone could not ask etcd.
        self.assertEqual(run.train("--set=train.max_steps=30"), [0] * 3, run.logs())

        def train_on(start: int) -> None:
            eras = len(run.records(0, "eras.jsonl"))
            self.assertEqual(run.train(f"--set=train.max_steps={start + 10}"), [0] * 3, run.logs())
            self.assertEqual(run.records(0, "eras.jsonl")[eras]["step"], start)
            self.assertFalse(run.path(0, "earlier").exists())
            run.check_record()

        # A peer replaces lost files, and nobody goes back, although all three are needed.
        os.truncate(run.path(1, "checkpoints/step_000030/worker_1.safetensors"), 100)
        train_on(30)
        shutil.rmtree(run.path(2))
        train_on(40)

        for site in range(3):
            run.net.kill(site)
        run.make_folders()
        for site in range(3):
            run.start_store(site)
        train_on(50)

        # A site that comes after the end learns of it.
        shutil.rmtree(run.path(1))
        run.start(1, "--set=train.max_steps=60")
        self.assertEqual(run.processes[1].wait(120), 0, run.logs())
        self.assertEqual(json.loads(run.text(1, "summary.json"))["steps"], 60)

    def test_members_live_as_long_as_any_site_trains(self) -> None:
        run = self.sites(site_run.CONFIG + "min_workers: 1 checkpoint { every_steps: 10 }")
        run.start_all()
        run.await_checkpoint([0, 1, 2])

        # A member that dies is started again.
        os.kill(etcd_of(run, 1)[0], signal.SIGKILL)
        run.wait("a new etcd", lambda: run.net.log(1).count("site 1 runs etcd;") == 2)
        self.assertIn("etcd was ended by signal 9", run.net.log(1))

        # Site 0 commits alone, with the members of a site that has left and of a killed `train`.
        run.processes[2].send_signal(signal.SIGTERM)
        run.await_checkpoint([0, 1])
        run.processes[1].kill()
        run.await_checkpoint([0])
        time.sleep(10)
        run.await_checkpoint([0])
        members = [etcd_of(run, site) for site in range(3)]
        self.assertEqual(list(map(len, members)), [1] * 3)
        for site in 1, 2:
            run.start(site)
        run.await_checkpoint([0, 1, 2])
        self.assertEqual([etcd_of(run, site) for site in range(3)], members)

        # A service takes over, and is all that stays after the end.
        service = run.start_store(2)
        run.wait("the service", lambda: "this takes over" in run.net.log(2))
        self.assertEqual(run.finish(), [0] * 3, run.logs())
        run.check_record()
        run.wait("its etcd", lambda: "prints only errors" in run.net.log(2))
        service.terminate()
        self.assertEqual(service.wait(60), 0)
        run.await_no_processes()

    def test_a_site_that_stops_before_the_others_come_leaves_nothing_behind(self) -> None:
        run = self.sites(site_run.CONFIG + "min_workers: 2")
        run.start(0)
        run.wait("its member", lambda: "site 0 has no data of etcd" in run.net.log(0))
        run.processes[0].terminate()
        self.assertEqual(run.codes(), [75], run.logs())
        run.await_no_processes()
        self.assertEqual(run.train("--set=train.max_steps=5"), [0] * 3, run.logs())

    def test_sites_that_restart_together_wait_for_one_whose_member_is_late(self) -> None:
        run = self.sites(site_run.CONFIG + "min_workers: 2 checkpoint { every_steps: 10 }")
        # Signals might stop the sites at different steps, and one that is behind only joins.
        self.assertEqual(run.train("--set=train.max_steps=30"), [0] * 3, run.logs())
        eras = len(run.records(0, "eras.jsonl"))
        run.net.kill(2)
        with open(Path(run.net.disk(2), "site/etcd.lock")) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # as a member that is still shutting down
            for site in 0, 1:
                run.start(site)
            time.sleep(1)
            run.start(2)
            run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.records(0, "eras.jsonl")[eras]["workers"], [0, 1, 2])

    def test_a_damaged_member_is_reported_and_replaced(self) -> None:
        run = self.sites(site_run.CONFIG + "min_workers: 2 checkpoint { every_steps: 10 }")
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        run.net.kill(2)
        for log in Path(run.net.disk(2), "site/etcd-data/member/wal").glob("*.wal"):
            log.write_bytes(b"damaged" * 1000)
        run.start(2)
        run.wait("the advice", lambda: "starling store --replace" in run.net.log(2))
        run.net.start(2, [run.binary, "store", "--replace", "--while_needed", "--site=site"])
        run.wait("a new member", lambda: "as a new member" in run.net.log(2))
        run.await_checkpoint([0, 1, 2])
        run.net.kill(0)
        run.await_checkpoint([1, 2])


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
