"""Two sites under method="auto": their folders, their store, their checkpoints and the history."""

import functools
import json
import os
import shutil
import time
from pathlib import Path
from typing import Any

import torch
from auto_job import Case, Job, Result, assert_same_end
from auto_savers import Distributed, Flattened

SITES = 0, 1
CASES = {
    # Site 1 is slow. Every site sees step 50.
    "idle": Case(counts_tokens=True, idle_steps=True, saved_at=50, steps=64),
    "distributed": Case(Distributed),
    "lanes": Case(optimizers=("momentum",), inside="ddp", signal="spikes"),
    "fsdp2": Case(Flattened, inside="fsdp2", dtype=torch.bfloat16),
    "two_optimizers": Case(optimizers=("momentum", "adamw")),
    # Site 1 dies, and returns without a checkpoint.
    "return": Case(optimizers=("sgd",), saved_at=50, steps=64),
}
_SLOWNESS = 2.5
_DIES_AT = 11


def processes_of_site(name: str) -> int:
    return 2 if CASES[name].inside else 1


def resume(folder: Path, name: str, number: int, site: str) -> Result:
    job = Job(CASES[name], seed=2, site=site)
    job.load(folder / name / f"state{number}")
    return job.train()


def replay(folder: Path, name: str) -> Result:
    history = json.loads((folder / name / "history.json").read_text())
    return Job(CASES[name], seed=1, faults=history).train()


def _train_whole(folder: Path, name: str, number: int, site: str) -> tuple[Result, Any]:
    import site_jobs
    from fake_times import pretend

    case = CASES[name]
    pretend(case.exchange_steps, slowness=_SLOWNESS if (name, number) == ("idle", 1) else 1)
    job = Job(case, seed=1, site=site)

    def after(steps: int) -> None:
        if (name, number, steps) == ("return", 1, _DIES_AT):
            site_jobs.say("site 1 waits")
            site_jobs.until(lambda: False)
        if len(job.face.members) == 1:
            site_jobs.say("site 0 is alone")
            time.sleep(1)  # so that site 1 returns in time
        if steps == case.saved_at:
            assert job.face.members == list(SITES)
            job.save(folder / name / f"state{number}")
            torch.distributed.barrier()
            site_jobs.say(f"site {number} has saved")
            site_jobs.until(lambda: site_jobs.is_said("copied"))

    return job.train(after), job.history


def _copy_disks(sites: Any, disks: Path) -> None:
    """Keeps them as a failure of all sites would leave them."""
    shutil.copytree("store", disks / "store")
    for number in SITES:
        shutil.copytree(sites.folder(number), disks / f"site{number}")
        file = disks / f"site{number}/site.textproto"
        file.write_text(file.read_text().replace(os.getcwd(), "/FOLDER"))


def _store_case(folder: Path, name: str) -> None:
    import site_jobs
    import workers

    processes = processes_of_site(name)
    disks = folder / name / "disks"

    def start(label: str, function: Any, number: int) -> None:
        job = functools.partial(function, folder, name, number, sites.folder(number))
        sites.start(f"{label} {number}", processes, job)

    with site_jobs.sites(2) as sites:
        for number in SITES:
            start("whole", _train_whole, number)
        if name == "return":
            site_jobs.until(lambda: site_jobs.is_said("site 1 waits"))
            sites.kill("whole 1")
            site_jobs.until(lambda: site_jobs.is_said("site 0 is alone"))
            os.remove("whole 1.store")
            start("whole", _train_whole, 1)
        site_jobs.until(lambda: all(site_jobs.is_said(f"site {i} has saved") for i in SITES))
        _copy_disks(sites, disks)
        site_jobs.say("copied")
        whole = [result for number in SITES for result in sites.results(f"whole {number}")]

        shutil.rmtree("store")
        shutil.copytree(disks / "store", "store")
        for number in SITES:
            start("resumed", resume, number)
        resumed = [result for number in SITES for result in sites.results(f"resumed {number}")]
    for found, (wanted, _) in zip(resumed, whole, strict=True):
        assert_same_end(found, wanted, f"the resume of {name}")
    torch.save(resumed, folder / name / "resumed.pt")

    def store_replay() -> None:
        rank = torch.distributed.get_rank()
        found = replay(folder, name)
        assert_same_end(found, whole[rank][0], f"the replay of {name}")
        torch.save(found, folder / name / f"replayed.{rank}.pt")

    if CASES[name].has_history:
        (folder / name / "history.json").write_text(json.dumps(whole[0][1]))
        workers.run(len(whole), store_replay)


def store(folder: str) -> None:
    for name in CASES:
        Path(folder, name).mkdir()
        _store_case(Path(folder), name)
