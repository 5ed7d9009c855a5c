"""The disks of three emulated sites: how a release fills them, and how they are put back.

make.py runs this file with the release's binary as its argument, in the folder to fill.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from tests.netcluster import sites
from tests.sites import site_run

KEPT = ["site", "run", "mine.textproto"]
CERTIFICATES = ["ca.pem", "site.pem", "site.key"]
DAY = 86400
FIXED = site_run.CONFIG + "checkpoint { every_steps: 10 keep: 2 } mixing { gamma: 0.5 }\n"
ELASTIC = FIXED + "min_workers: 2\n"


def emulated():
    # The delay keeps an endless run short in steps.
    return sites.Sites(3, sites.Link(delay=0.015), open_ports=site_run.PORTS)


def copy(sources, folder):
    # etcd preallocates 64 MB for each log.
    subprocess.run(["cp", "--archive", "--sparse=always", *sources, folder], check=True)


class Run(site_run.SiteRun):
    def start(self, site, *flags):
        super().start(site, "--cpu=avx2", *flags)

    def store(self, folder):
        self.await_no_processes()
        for site in range(3):
            os.makedirs(f"{folder}/host{site}")
            copy([Path(self.net.disk(site), name) for name in KEPT], f"{folder}/host{site}")

    def restore(self, folder, made_at):
        # Certificates hold from two days before they are made until 20 years later.
        valid = -DAY < time.time() - made_at < 19 * 365 * DAY
        for site in range(3):
            self.net.wipe(site)
            copy([f"{folder}/host{site}/{name}" for name in KEPT], self.net.disk(site))
            for name in [] if valid else CERTIFICATES:
                shutil.copy(self.folders / f"host{site}" / name, Path(self.net.disk(site), "site"))

    def result(self):
        summary = json.loads(self.text(0, "summary.json"))
        return {key: summary[key] for key in ("steps", "eval_loss", "state_digest")}


def fixed(run):
    assert run.train("--set=train.max_steps=25") == [0] * 3, run.logs()


def leave(run):
    run.start_all()
    run.await_checkpoint([0, 1, 2])
    run.processes[2].send_signal(signal.SIGTERM)
    for _ in range(3):  # The others no longer keep the checkpoint at which it left.
        run.await_checkpoint([0, 1])
    assert run.processes[2].wait() == 75, run.logs()


def behind(run):
    leave(run)
    for site in 0, 1:
        run.processes[site].send_signal(signal.SIGTERM)
    assert run.codes() == [75] * 3, run.logs()
    assert run.step(2) < run.step(1) == run.step(0)


def ended(run):
    leave(run)
    run.start(2)
    run.await_checkpoint([0, 1, 2])
    assert run.finish(steps=35) == [0] * 3, run.logs()
    run.check_record("--cpu=avx2")


def main(binary):
    cases = {}
    for history, config in (fixed, FIXED), (behind, ELASTIC), (ended, ELASTIC):
        with emulated() as net:
            run = Run(net, config, binary)
            history(run)
            run.store(history.__name__)
            case = {"made_at": int(time.time()), "steps": [run.step(site) for site in range(3)]}
            if history is not behind:  # When its third site rejoins is a matter of timing.
                assert run.train(f"--set=train.max_steps={run.step(0) + 15}") == [0] * 3, run.logs()
                case["resumed"] = run.result()
            cases[history.__name__] = case
    Path("cases.json").write_text(json.dumps(cases, indent=2) + "\n")


if __name__ == "__main__":
    sites.isolate()
    main(sys.argv[1])
