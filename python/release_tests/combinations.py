"""Reads the table of docs/combinations.md, and compares its cells with what Starling refuses."""

import re
import sys
import warnings
from collections.abc import Callable
from typing import Any

import starling
from combination_jobs import Job
from guide_pages import DOCS
from starling import _engine
from starling._cli.doctor._method_checks import shortened

sys.path.insert(0, str(DOCS / "methods"))

import tracking

_DILOCO = {"algorithm": "diloco", "mixing": {"every_steps": 3}}
_GOSSIP = {"algorithm": "gossip", "topology": "ring"}
_CLIPPING = {"grad_clip_norm": 1, "grad_clip_per": "MEAN"}
_WITH_OWN_RULE = {"slowmo", "d2", "qg_dsgdm"}

# The names in the table that are no recipes.
_JOBS = {
    "auto": Job("auto"),
    "muon": Job({**_DILOCO, "optimizer": "muon"}, api="Optimizer"),
    "starling.Algorithm": Job({**_GOSSIP, "algorithm": tracking.Tracking()}),
    "starling.Compressor": Job(_DILOCO, {"mixing.compressor": tracking.ScaledSign()}),
    "starling.Topology": Job({**_GOSSIP, "topology": tracking.Hops()}),
    "train.sync_seconds": Job(_DILOCO, {"train.sync_seconds": 600}),
    "mixing.staleness": Job(_GOSSIP, {"mixing.staleness": 1, "mixing.gamma": 0.5}),
    "train.grad_clip_norm": Job({"algorithm": "allreduce", "train": _CLIPPING}),
    "starling.hf": Job(_DILOCO, api="Trainer"),
    "starling.accelerate": Job(_DILOCO, api="Accelerate"),
    "starling.lightning": Job(_DILOCO, api="Lightning"),
    "starling.fabric": Job(_DILOCO, api="Fabric"),
}


def job_of(name: str) -> Job:
    if name in _JOBS:
        return _JOBS[name]
    recipe = f"methods/{name}"
    settings = shortened(recipe)
    if "\ntopology" in _engine.recipes()[recipe]:
        # Some recipes' own topology and consensus step size need more than two workers.
        settings |= {"topology": "complete", "mixing.allow_divergence": True}
    return Job(recipe, settings, api="Optimizer" if name in _WITH_OWN_RULE else "DataParallel")


def column(title: str) -> dict[str, bool]:
    """Returns, for each name in a row, whether its cell in this column says yes or no."""
    paragraphs = (DOCS / "combinations.md").read_text().split("\n\n")
    table = next(paragraph for paragraph in paragraphs if paragraph.startswith("|"))
    titles, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.split("\n"))
    cells = {}
    for row in rows:
        cell = row[titles.index(title)]
        if cell in ("yes", "no"):
            cells.update(dict.fromkeys(re.findall("`(.+?)`", row[0]), cell == "yes"))
    return cells


def refusal(attempt: Callable[[Job], Any], job: Job) -> str | None:
    """Returns Starling's reason for refusing an attempt, or None if it succeeds."""
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            attempt(job)
    except starling.ConfigError as error:
        return str(error)
    return None


def check(cells: dict[str, bool], attempt: Callable[[Job], Any]) -> None:
    """Asserts that `attempt` is refused for exactly the cells that say no."""
    assert cells
    wrong = []
    for name, is_allowed in cells.items():
        try:
            reason = refusal(attempt, job_of(name))
        except Exception as error:
            raise AssertionError(f"{name} has failed without a refusal") from error
        if is_allowed != (reason is None):
            wrong.append(f"{name}: {reason or 'it is not refused'}")
    assert not wrong, "\n".join(wrong)
