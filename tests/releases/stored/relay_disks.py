"""Fills the disks of three sites that reach each other only through a relay.

make.py runs this file with the release's binary as its argument, in the folder to fill.
"""

import json
import shutil
import signal
import sys
import time
from pathlib import Path
from typing import Any

from tests.netcluster import lab, sites
from tests.releases.stored import site_disks


def _home_at_relay(run: site_disks.Run) -> Path:
    return run.net.ssh_file(run.net.relay, "").parent


def restore(run: site_disks.Run, folder: Path, made_at: int) -> None:
    """Fills all disks. An archive of release d77703c9 has its store at site 0, which is started."""
    run.restore(folder, made_at)
    if (folder / "relay").exists():
        shutil.copytree(folder / "relay", _home_at_relay(run) / ".starling")
        run.net.shell(run.net.relay, "chown -R guest /run/home/.starling")
    else:
        run.start_store(0)


def status(run: site_disks.Run) -> Any:
    """Returns what site 1 reads in the store, through the relay."""
    answers = []

    def is_answered() -> bool:
        answers.append(run.net.run(1, [run.binary, "status", "--site=site", "--json"]))
        return answers[-1].returncode == 0

    run.wait("the store", is_answered)
    return json.loads(answers[-1].stdout)


def stop_after_a_return(run: site_disks.Run) -> None:
    site_disks.leave(run)
    run.start(2)
    run.await_checkpoint([0, 1, 2])
    for process in run.processes.values():
        process.send_signal(signal.SIGTERM)
    assert run.codes() == [75] * 3, run.logs()
    assert run.step(0) == run.step(1) == run.step(2), "the sites stopped apart; try again"


def main(binary: str) -> None:
    shutil.copy(__file__, ".")
    # The delay keeps an endless run short in steps.
    with lab.Lab(3, sites.Link(delay=0.015)) as net:
        run = site_disks.Run(net, site_disks.ELASTIC, binary, [f"--relay={lab.RELAY}"])
        stop_after_a_return(run)
        run.store("stopped")
        shutil.copytree(_home_at_relay(run) / ".starling", "stopped/relay")
        case = {"made_at": int(time.time()), "step": run.step(0), "status": status(run)}
        # All sites are awaited, so that the result does not depend on when they arrive.
        case["resume_flags"] = [f"--set=train.max_steps={run.step(0) + 15}", "--set=min_workers=3"]
        assert run.train(*case["resume_flags"]) == [0] * 3, run.logs()
        case["resumed"] = run.result()
    Path("case.json").write_text(json.dumps(case, indent=2) + "\n")


if __name__ == "__main__":
    sites.isolate()
    main(sys.argv[1])
