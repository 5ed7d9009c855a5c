"""A fast and a slow site under method="auto", saved while the slow one has idle steps."""

import functools
import json
import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import starling
import torch
import torch.distributed as dist
from small_task import make_step, net, values

SLOWNESS = [1, 2.5]
STEPS = 100
SAVED_AT = 50  # Every site sees this step, in which an exchange begins.


def train(
    checkpoint: Path | None = None,
    save: Callable[[dict[str, Any]], None] | None = None,
    **options: Any,
) -> dict[str, Any]:
    """Returns the final average, the steps in which this site has trained, and the history."""
    model = starling.DataParallel(net(seed=2 if checkpoint else 1), method="auto", **options)
    adamw = torch.optim.AdamW(model.parameters(), 0.01)
    schedule = torch.optim.lr_scheduler.ExponentialLR(adamw, 0.98)
    parts = {"model": model, "optimizer": adamw, "schedule": schedule}
    if checkpoint:
        for name, state in torch.load(checkpoint).items():
            parts[name].load_state_dict(state)
    trained = []
    for step in model.steps(STEPS):
        model.add_tokens(8)
        make_step(model, adamw, model.worker, step)
        schedule.step()
        trained.append(step)
        if save and step + 1 == SAVED_AT:
            save({name: part.state_dict() for name, part in parts.items()})
    model.average()
    return {"values": values(model), "trained": trained, "history": model.history}


def resume(site: str, checkpoint: Path) -> dict[str, Any]:
    return train(checkpoint, site=site, set={"min_workers": 2})


def replay(history: dict[str, Any]) -> dict[str, Any]:
    return train(set={"faults": history})


def store(folder: str) -> None:
    import site_jobs
    import workers
    from fake_times import pretend

    def first(site: int) -> dict[str, Any]:
        def save(state: dict[str, Any]) -> None:
            torch.save(state, f"{folder}/state.{site}.pt")
            site_jobs.say(f"site {site} has saved")
            site_jobs.until(lambda: site_jobs.is_said("copied"))

        pretend(exchange_steps=1.5, slowness=SLOWNESS[site])
        return train(save=save, site=sites.folder(site), set={"min_workers": 2})

    def assert_same(found: dict[str, Any], site: int) -> None:
        torch.testing.assert_close(found["values"], ends[site]["values"], rtol=0, atol=0)

    with site_jobs.sites(2) as sites:
        for site in 0, 1:
            sites.start(f"first {site}", 1, functools.partial(first, site))
        # The disks are kept as a failure of all sites would leave them.
        site_jobs.until(lambda: all(site_jobs.is_said(f"site {i} has saved") for i in (0, 1)))
        shutil.copytree("store", f"{folder}/disks/store")
        for site in 0, 1:
            shutil.copytree(sites.folder(site), f"{folder}/disks/site{site}")
            file = Path(folder, f"disks/site{site}/site.textproto")
            file.write_text(file.read_text().replace(os.getcwd(), "/FOLDER"))
        site_jobs.say("copied")
        ends = [sites.results(f"first {site}")[0] for site in (0, 1)]
        assert len(ends[1]["trained"]) < len(ends[0]["trained"]) == STEPS

        shutil.rmtree("store")
        shutil.copytree(f"{folder}/disks/store", "store")
        for site in 0, 1:
            job = functools.partial(resume, sites.folder(site), Path(folder, f"state.{site}.pt"))
            sites.start(f"resumed {site}", 1, job)
        for site in 0, 1:
            assert_same(sites.results(f"resumed {site}")[0], site)
    workers.run(2, lambda: assert_same(replay(ends[0]["history"]), dist.get_rank()))
    torch.save([end["values"] for end in ends], f"{folder}/ends.pt")
    Path(folder, "history.json").write_text(json.dumps(ends[0]["history"]))
    Path(folder, "trained.json").write_text(json.dumps([end["trained"] for end in ends]))
