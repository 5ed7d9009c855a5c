"""Finds Starling's states in a checkpoint, and the little in which a site's replicas differ."""

from typing import Any

from starling._base import _nested
from starling._checkpoints._load_planner import AUTO, KEY, ORIGIN, REGIMES

_UNSHARDED = "shard 0 of 1"
_OF_PROCESS = "buffers", "bytes_sent", "steps", "tokens"


def _is_group_with_steps(value: object) -> bool:
    if not isinstance(value, dict) or "params" not in value:
        return False
    return isinstance(value.get(KEY), dict) and "steps" in value[KEY]


def steps_in(value: object) -> list[int]:
    """Returns the step of each state of Starling's that `value` holds, at any depth."""
    return [group[KEY]["steps"] for group in _nested.search(value, _is_group_with_steps)]


def _is_of_replicas(state: dict[str, Any]) -> bool:
    """Whether it is of a site, or of method="auto" while that is all-reduce."""
    return ORIGIN in state or (REGIMES in state and AUTO not in state)


def _site_records(value: object) -> list[dict[str, Any]]:
    """Returns the worker's record of each state, or none unless the processes are replicas."""
    states = [group[KEY] for group in _nested.search(value, _is_group_with_steps)]
    shards = [state[key] for state in states for key in state if key.split(",")[0] == _UNSHARDED]
    if len(shards) < len(states) or not all(map(_is_of_replicas, states)):
        return []
    return [part for shard in shards for key, part in shard.items() if key != "shared"]


def replica_parts(value: object) -> list[dict[str, Any]]:
    """Returns what a process needs beside the state of its site's first one, if that can serve."""
    records = _site_records(value)
    return [{key: record[key] for key in _OF_PROCESS if key in record} for record in records]


def restore_replica_parts(value: object, parts: list[dict[str, Any]]) -> bool:
    """Puts `parts` into the first process's state, and returns False if they are of other steps."""
    records = _site_records(value)
    if [record["steps"] for record in records] != [part["steps"] for part in parts]:
        return False
    for record, part in zip(records, parts, strict=True):
        record.update(part)
    return True
