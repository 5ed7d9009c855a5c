"""Tells whether Starling's record is older than the optimizer state beside it.

A plain torch optimizer keeps the unknown keys of a parameter group. So a job without Starling saves
the record that it has loaded again, however long it has trained.
"""

import math
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import torch

from starling._base import _nested
from starling._checkpoints._load_planner import KEY, ORIGIN, STAMP, is_record
from starling._model import _optimizer_state
from starling._model._optimizer_state import States
from starling._model._parameters import checksum, is_sharded


class Stamp(NamedTuple):
    """What was saved beside a record. It is stored as a list."""

    steps: int
    updates: int  # the optimizer's own count, which idle steps and joining leave behind
    model_checksum: float | None  # only beside an optimizer that counts no updates


def make_stamp(steps: int, states: States, weights: Iterable[torch.Tensor]) -> list[object]:
    updates = _optimizer_state.update_count(states)
    return [*Stamp(steps, updates, None if updates else sum(map(checksum, weights)))]


def stamp_of(in_group: Mapping[str, Any]) -> Stamp | None:
    stamp = Stamp(*in_group[STAMP]) if STAMP in in_group else None
    # What a checkpoint lacks keeps the values of the optimizer that it was loaded into.
    return stamp if stamp and stamp.steps == in_group["steps"] else None


def _parts_with(key: str, in_group: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [*_nested.search(in_group, lambda part: isinstance(part, Mapping) and key in part)]


def have_moments_changed(part: Mapping[str, Any], states: States) -> bool:
    now = _optimizer_state.sum_of_moments(states)
    return not math.isclose(now, part["sum_of_moments"], rel_tol=1e-6, abs_tol=1e-9)


def steps_since(in_group: Mapping[str, Any], states: States) -> int | None:
    """Returns None for a current record, and else the steps since, or 0 if they are unknown."""
    moments = _optimizer_state.moments_in(states)
    are_sharded = any(map(is_sharded, moments))
    updates = _optimizer_state.update_count(states)
    stamp = stamp_of(in_group)
    if stamp and updates:
        # A distributed checkpoint of one job has the counts of any of its workers.
        may_be_mixed = ORIGIN not in in_group and (are_sharded or _parts_with("moments", in_group))
        most = max(stamp.updates, stamp.steps) if may_be_mixed else stamp.updates
        return updates - stamp.updates if updates > most else None
    if are_sharded or not moments:
        return None
    if any(have_moments_changed(part, states) for part in _parts_with("sum_of_moments", in_group)):
        if updates != in_group["steps"]:  # Otherwise a load has merely converted their type.
            return max(updates - int(in_group["steps"]), 0)
    return None


def _is_state_with_record(value: object) -> bool:
    if not (isinstance(value, Mapping) and "state" in value and value.get("param_groups")):
        return False
    return is_record(value["param_groups"][0].get(KEY))


def has_outdated_record(checkpoint: object) -> bool:
    """Looks at the optimizers' states at any depth."""
    return any(
        steps_since(state["param_groups"][0][KEY], state["state"]) is not None
        for state in _nested.search(checkpoint, _is_state_with_record)
    )
