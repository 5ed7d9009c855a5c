"""Lets torch.distributed.checkpoint store each worker's moments once.

That package takes each entry of an optimizer's "state" from any one process, so every worker also
lists its own under "moments". The process that is chosen to write an entry leaves out this twin.
The twin's name stays in the checkpoint's `planner_data`, which tells a load that nothing is lost.
Where these functions do not run, the checkpoint is only larger.
"""

import collections
import dataclasses
import itertools
from collections.abc import Iterator
from typing import Any

import torch

from starling._loop.checkpoints._load_planner import is_moment
from starling._loop.model._parameters import local


def _are_equal(own: Any, entry: Any) -> bool:
    entry = local(entry) if isinstance(entry, torch.Tensor) else entry
    if not (type(own) is type(entry) is torch.Tensor and own.dim() and own.numel()):
        return False
    if (entry.dtype, entry.device, entry.layout) != (own.dtype, own.device, torch.strided):
        return False
    return bool(own.is_set_to(entry) or own.equal(entry))  # async_save may have copied each.


def _duplicates(planner: Any) -> Iterator[tuple[str, str]]:
    """Yields the flat names of an entry of "state" and of its twin."""
    names, values = {path: name for name, path in planner.mappings.items()}, planner.state_dict
    keys: dict[Any, list[Any]] = {}  # of "state", by the path of an optimizer's first group
    for path in filter(is_moment, names):
        *optimizer, _, first = group = path[:-6]
        if group not in keys:
            lists = ((*group[:-1], k, "params") for k in itertools.count(first))
            present = itertools.takewhile(names.__contains__, lists)
            keys[group] = [key for one in present for key in values[names[one]]]
        if path[-2].isdigit() and int(path[-2]) < len(keys[group]):
            entry = names.get((*optimizer, "state", str(keys[group][int(path[-2])]), path[-1]))
            if entry and _are_equal(values[names[path]], values[entry]):
                yield entry, names[path]


def mark_duplicates(planner: Any, plan: Any) -> Any:
    """Returns a process's plan with a note for the coordinator, which the checkpoint drops."""
    chunks = collections.Counter(item.index.fqn for item in plan.items)
    if not (
        duplicates := {
            entry: duplicate for entry, duplicate in _duplicates(planner) if chunks[entry] == 1
        }
    ):
        return plan
    paths = collections.OrderedDict(plan.planner_data)
    vars(paths)["twins"] = duplicates
    return dataclasses.replace(plan, planner_data=paths)


def drop_duplicates(plans: list[Any]) -> list[Any]:
    """Takes all processes' plans, in which each entry has one writer."""
    written = {
        getattr(plan.planner_data, "twins", {}).get(item.index.fqn)
        for plan in plans
        for item in plan.items
    }
    return [
        dataclasses.replace(plan, items=[one for one in plan.items if one.index.fqn not in written])
        for plan in plans
    ]
