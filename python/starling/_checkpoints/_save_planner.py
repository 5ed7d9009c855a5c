"""Lets torch.distributed.checkpoint store Starling's record and each worker's moments once.

That package takes each entry of an optimizer's "state" from any one process, so every worker also
lists its own under "moments". The process that is chosen to write an entry leaves out this
duplicate. Its name stays in the checkpoint's `planner_data`, which tells a load that nothing is
lost. Where these functions do not run, the checkpoint is only larger.
"""

import collections
import copy
import dataclasses
import itertools
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch

from starling._base import _nested
from starling._checkpoints._load_planner import ORIGIN, is_moment, is_record, records_in
from starling._model._parameters import local

if TYPE_CHECKING:
    from torch.distributed.checkpoint import DefaultSavePlanner, SavePlan


def _without_own_moments(record: dict[str, Any]) -> dict[str, Any]:
    def copy_part(value: object) -> _nested.Container | None:
        if not isinstance(value, dict):
            return None
        is_of_worker = "parameters" in value and "worker" in value
        return {k: v for k, v in value.items() if not (is_of_worker and k == "moments")}

    return dict(_nested.map_leaves(record, lambda leaf: leaf, copy_part))


def without_repeated_records(state: dict[str, Any]) -> dict[str, Any]:
    """A framework that saves by parameter name repeats a group's keys for each parameter."""
    records = records_in(state)
    if len({*map(id, records)}) == len(records):
        return state
    seen: set[int] = set()

    def copy_container(value: object) -> _nested.Container | None:
        if type(value) is list:
            return value[:]
        if not isinstance(value, dict) or is_record(value):
            return None
        result = copy.copy(value)
        for key, item in value.items():
            if not is_record(item) or isinstance(value.get("params"), list):
                continue
            if id(item) in seen:
                del result[key]
            elif ORIGIN in item:  # A site is one worker, whose moments the framework saves.
                result[key] = _without_own_moments(item)
            seen.add(id(item))
        return result

    return dict(_nested.map_leaves(state, lambda leaf: leaf, copy_container))


def _are_equal(moment: object, entry: object) -> bool:
    entry = local(entry) if isinstance(entry, torch.Tensor) else entry
    if type(moment) is not torch.Tensor or type(entry) is not torch.Tensor:
        return False
    if moment.dim() == 0 or moment.numel() == 0:
        return False
    if (entry.dtype, entry.device, entry.layout) != (moment.dtype, moment.device, torch.strided):
        return False
    return bool(moment.is_set_to(entry) or moment.equal(entry))  # async_save may have copied each.


def _duplicates(planner: "DefaultSavePlanner") -> Iterator[tuple[str, str]]:
    """Yields the flat names of an entry of "state" and of its duplicate under "moments"."""
    names: dict[tuple[Any, ...], str] = {path: name for name, path in planner.mappings.items()}
    values = planner.state_dict
    # The keys of each optimizer's "state", by the path of its first group.
    keys: dict[tuple[Any, ...], list[object]] = {}
    for path in names:
        if not is_moment(path):
            continue
        group = path[:-6]
        *optimizer, _, first_group = group
        if group not in keys:
            param_lists = ((*group[:-1], k, "params") for k in itertools.count(first_group))
            present = itertools.takewhile(names.__contains__, param_lists)
            keys[group] = [key for params in present for key in values[names[params]]]
        number, moment = path[-2:]
        if number.isdigit() and int(number) < len(keys[group]):
            state_key = str(keys[group][int(number)])
            entry = names.get((*optimizer, "state", state_key, moment))
            if entry and _are_equal(values[names[path]], values[entry]):
                yield entry, names[path]


def mark_duplicates(planner: "DefaultSavePlanner", plan: "SavePlan") -> "SavePlan":
    """Notes a process's duplicates in its plan for the coordinator. The note is not stored."""
    chunks = collections.Counter(item.index.fqn for item in plan.items)
    duplicates = {
        entry: duplicate for entry, duplicate in _duplicates(planner) if chunks[entry] == 1
    }
    if not duplicates:
        return plan
    paths = collections.OrderedDict(plan.planner_data)
    vars(paths)["twins"] = duplicates
    return dataclasses.replace(plan, planner_data=paths)


def drop_duplicates(plans: list["SavePlan"]) -> list["SavePlan"]:
    """Removes the duplicates from all processes' plans, in which each entry has one writer."""
    written = {
        getattr(plan.planner_data, "twins", {}).get(item.index.fqn)
        for plan in plans
        for item in plan.items
    }
    return [
        dataclasses.replace(
            plan, items=[item for item in plan.items if item.index.fqn not in written]
        )
        for plan in plans
    ]
