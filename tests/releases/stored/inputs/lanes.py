"""A DDP site of two processes and a site of one, saved with an exchange in flight in two lanes."""

import functools
import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import starling
import torch
import torch.distributed as dist
from small_task import make_step, net, values

PROCESSES = [2, 1]  # The first site decides the number of lanes.
STEPS = 19
SAVED_AT = 8  # An exchange begins in this step, and ends after the delay.
METHODS = {
    "diloco": {"algorithm.config.delay": 2},
    "sparseloco": {"algorithm.config.delay": 1, "algorithm.config.fragments": 2},
}


def train(
    method: str,
    site: str,
    checkpoint: Path | None = None,
    save: Callable[[dict[str, Any]], None] | None = None,
) -> torch.Tensor:
    """Returns this process's weights and buffers at the end."""
    model = starling.DataParallel(
        net(seed=2 if checkpoint else 1),
        method=f"methods/{method}",
        set={"mixing.every_steps": 4, "min_workers": 2, **METHODS[method]},
        site=site,
    )
    adamw = torch.optim.AdamW(model.parameters(), 0.01)
    if checkpoint:
        state = torch.load(checkpoint)
        model.load_state_dict(state["model"])
        adamw.load_state_dict(state["optimizer"])
    for step in model.steps(STEPS):
        model.add_tokens(8)
        make_step(model, adamw, 2 * model.worker + dist.get_rank(), step)
        if save and step + 1 == SAVED_AT and dist.get_rank() == 0:
            save({"model": model.state_dict(), "optimizer": adamw.state_dict()})
    return values(model)


def _store(method: str, folder: Path) -> None:
    import site_jobs

    def save(site: int, state: dict[str, Any]) -> None:
        torch.save(state, folder / f"state.{site}.pt")
        site_jobs.say(f"site {site} has saved")
        site_jobs.until(lambda: site_jobs.is_said("copied"))

    with site_jobs.sites(2) as sites:
        for site, count in enumerate(PROCESSES):
            save_here = functools.partial(save, site)
            job = functools.partial(train, method, sites.folder(site), save=save_here)
            sites.start(f"first {site}", count, job)
        # The disks are kept as a failure of all sites would leave them.
        site_jobs.until(lambda: all(site_jobs.is_said(f"site {i} has saved") for i in (0, 1)))
        shutil.copytree("store", folder / "store")
        for site in 0, 1:
            shutil.copytree(sites.folder(site), folder / f"site{site}")
            file = folder / f"site{site}/site.textproto"
            file.write_text(file.read_text().replace(os.getcwd(), "/FOLDER"))
        site_jobs.say("copied")
        uninterrupted = [sites.results(f"first {site}") for site in (0, 1)]

        shutil.rmtree("store")
        shutil.copytree(folder / "store", "store")
        for site, count in enumerate(PROCESSES):
            job = functools.partial(train, method, sites.folder(site), folder / f"state.{site}.pt")
            sites.start(f"resumed {site}", count, job)
        for site in 0, 1:
            ends = sites.results(f"resumed {site}")
            torch.testing.assert_close(ends, uninterrupted[site], rtol=0, atol=0)
            torch.save(ends, folder / f"ends.{site}.pt")


def store(folder: str) -> None:
    for method in METHODS:
        Path(folder, method).mkdir()
        _store(method, Path(folder, method))
