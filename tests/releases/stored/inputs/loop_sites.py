"""A loop across two sites, in which site 1 dies and returns, and both save later on."""

import functools
import json
import os
import shutil
import time
from pathlib import Path

import starling
import torch
from small_task import make_step, net, values

STEPS, DIES_AT, SAVED_AT = 32, 5, 26
METHODS = {"directory": "methods/sparseloco", "embedded": "methods/diloco"}  # by the store
OUTER = {"mixing.every_steps": 4}


def train(case, seed, state=None, after=lambda optimizer, step: None, **options):
    """Returns this worker's weights and buffers at the end, and the history."""
    model = net(seed)
    adamw = torch.optim.AdamW(model.parameters(), 0.01)
    optimizer = starling.Optimizer(model, METHODS[case], adamw, **options)
    if state is not None:
        optimizer.load_state_dict(torch.load(state))
    for step in optimizer.steps(STEPS):
        optimizer.add_tokens(8 + optimizer.worker)
        make_step(model, optimizer, optimizer.worker, step)
        after(optimizer, step + 1)
    return values(model), optimizer.history


def resume(case, site, state):
    return train(case, 2, state, site=site, set=OUTER)[0]


def replay(case, history):
    return train(case, 1, set={**OUTER, "faults": history})[0]


def _store(case, folder):
    import site_jobs

    with site_jobs.sites(2, "./store" if case == "directory" else case) as sites:

        def after(optimizer, steps):
            if optimizer.worker == 1 and steps == DIES_AT:
                site_jobs.say("site 1 waits")
                time.sleep(600)
            if len(optimizer.members) == 1:
                site_jobs.say("site 0 is alone")
                time.sleep(1)  # so that site 1 returns in time
            if steps == SAVED_AT:
                assert optimizer.members == [0, 1]
                torch.save(optimizer.state_dict(), folder / f"state.{optimizer.worker}.pt")
                site_jobs.say(f"site {optimizer.worker} has saved")
                site_jobs.until(lambda: site_jobs.is_said("copied"))

        def start(name, site):
            options = {"after": after, "site": sites.folder(site), "set": OUTER}
            sites.start(name, 1, functools.partial(train, case, 1, **options))

        start("0", 0)
        start("first life", 1)
        site_jobs.until(lambda: site_jobs.is_said("site 1 waits"))
        sites.kill("first life")
        site_jobs.until(lambda: site_jobs.is_said("site 0 is alone"))
        start("1", 1)
        # The disks are kept as a failure of all sites would leave them.
        site_jobs.until(lambda: all(site_jobs.is_said(f"site {i} has saved") for i in (0, 1)))
        for site in 0, 1:
            shutil.copytree(sites.folder(site), folder / f"site{site}")
            file = folder / f"site{site}/site.textproto"
            file.write_text(file.read_text().replace(os.getcwd(), "/FOLDER"))
        if case == "directory":
            shutil.copytree("store", folder / "store")
        site_jobs.say("copied")
        for site in 0, 1:
            [(end, history)] = sites.results(str(site))
            torch.save(end, folder / f"end.{site}.pt")
            if site == 0:
                (folder / "history.json").write_text(json.dumps(history))


def store(folder):
    for case in METHODS:
        Path(folder, case).mkdir()
        _store(case, Path(folder, case))
