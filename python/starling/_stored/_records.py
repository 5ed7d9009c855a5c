"""Converts the records that earlier releases have put into an optimizer's state_dict.

method="auto" has had two earlier rules. Version 0.5.0 ran methods/low_bandwidth, and version 0.6.0
revision 1 of methods/slow_link. Up to 0.8.0 both recipes had the compressor one_bit. Their state
goes on under today's rule.
"""

import contextlib
import json
import re
from collections.abc import Mapping
from typing import Any

import torch

from starling._base import _warnings

_OF_LOW_BANDWIDTH = "of_low_bandwidth"  # marks a converted record
_ALGORITHM = re.compile(r'^algorithm \{\n  name: "overlapped_diloco"\n.*?^\}\n', re.M | re.S)
_OF_ONE_BIT = "of_one_bit"  # likewise
_COMPRESSOR = re.compile(r'^  compressor \{\n    name: "(\w+)"\n.*?^  \}\n', re.M | re.S)
_MARK_OF_SLOW_LINK = "scale_inner_lr: true"

# Each of these entries of the engine has had those beside it since revision 2.
_ADDED_BESIDE = {
    "algorithm/scales": ("algorithm/decay_scale", "algorithm/rate_halvings", "algorithm/stability"),
    "algorithm/recent_norms": ("algorithm/recent_rejections",),
}
_OF_EACH_WORKER = "algorithm/interval_start"
_RESIDUAL = "algorithm/left_out"

# Version 0.5.0 has saved none of these, and version 0.6.0 not the last three.
_ADDED_TO_SCHEDULE = {
    "latency_ms": 0,
    "first_transfer_ms": 0,
    "transfer_ms": 0,
    "catch_up_steps": 0,
    "catch_up_end": 0,
    "has_evaluated": False,
    "single_turn_ms": 0,
    "turn_ms": 0,
    "jitter_ms": 0,
}
_ADDED_TO_HYSTERESIS = {
    "reviews": 0,
    "slows_down": False,
    "has_sped_up": False,
    "reviews_to_speed_up": 3,
    "interval": 0,
    "gains": 0,
}


def schedule_fields(saved: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the fields of a saved AutoSchedule, with those that it lacks."""
    fields = {**_ADDED_TO_SCHEDULE, **saved}
    return fields | {"hysteresis": {**_ADDED_TO_HYSTERESIS, **fields.get("hysteresis", {})}}


def _measuring_anew(schedule: str) -> str:
    with contextlib.suppress(ValueError, KeyError, TypeError):  # Its reader reports the damage.
        fields = json.loads(schedule)
        if len(fields["members"]) > 1:
            return json.dumps(fields | {"measures_from": fields["interval_begin"]})
    return schedule


def for_auto(record: dict[str, Any], method: str) -> dict[str, Any]:
    """Gives a record of methods/low_bandwidth the algorithm of auto's resolved `method`."""
    saved = _ALGORITHM.search(str(record["method"]))
    wanted = _ALGORITHM.search(method)
    if not (saved and wanted and _MARK_OF_SLOW_LINK in wanted[0]) or _MARK_OF_SLOW_LINK in saved[0]:
        return record
    converted = record | {"method": saved.string.replace(saved[0], wanted[0])}
    if schedule := record.get("auto"):  # Fragments allow other choices.
        converted["auto"] = _measuring_anew(schedule)
    return converted | {_OF_LOW_BANDWIDTH: True}


def with_compressor_of(method: str, record: dict[str, Any]) -> dict[str, Any]:
    """Lets local steps that had one_bit go on with tiled_hadamard, if `method` has that."""
    saved = _COMPRESSOR.search(str(record["method"]))
    wanted = _COMPRESSOR.search(method)
    if not (saved and wanted and _ALGORITHM.search(method)):
        return record
    if (saved[1], wanted[1]) != ("one_bit", "tiled_hadamard"):
        return record
    converted = record | {"method": saved.string.replace(saved[0], wanted[0]), _OF_ONE_BIT: True}
    if schedule := record.get("auto"):  # The messages are longer.
        converted["auto"] = _measuring_anew(schedule)
    return converted


def _without_residual(saved: Mapping[str, Any]) -> dict[str, Any]:
    """Adds what error feedback holds back to the worker's progress, so that it is sent next."""
    entries = dict(saved)
    if (residual := entries.pop(_RESIDUAL, None)) is not None:
        entries[_OF_EACH_WORKER] = entries[_OF_EACH_WORKER] + residual
    return entries


def _with_fragments(saved: Mapping[str, Any], fresh: Mapping[str, Any]) -> dict[str, Any]:
    entries = {name: entry for name, entry in fresh.items() if name.startswith("algorithm/")}
    for name, entry in saved.items():
        is_narrowed = getattr(fresh.get(name), "dtype", None) is torch.bfloat16
        entries[name] = entry.to(torch.bfloat16) if is_narrowed else entry
    if (counts := fresh.get("algorithm/fragment_tokens")) is not None:
        # The anchor has taken the last outer step, which the weights of all fragments still lack.
        fragments = len(counts) // 2
        entries["algorithm/last_turn"] = torch.tensor([0, fragments], device="cpu")
    return entries


def _added_entries(saved: Mapping[str, Any], fresh: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the entries of a new engine that revision 1 has not saved."""
    if _OF_EACH_WORKER not in saved:  # The checkpoint has only what all workers share.
        return {}
    lacking = [
        names for old, names in _ADDED_BESIDE.items() if old in saved and names[0] not in saved
    ]
    return {name: fresh[name] for names in lacking for name in names if name in fresh}


def engine_entries(
    record: Mapping[str, Any], fresh: Mapping[str, Any], warns: bool
) -> dict[str, Any]:
    """Returns the record's entries for an engine that has started with the entries `fresh`."""
    saved = record["engine"]
    if record.get(_OF_ONE_BIT):
        saved = _without_residual(saved)
    if record.get(_OF_LOW_BANDWIDTH):
        entries = _with_fragments(saved, fresh)
    elif (added := _added_entries(saved, fresh)) or record.get(_OF_ONE_BIT):
        entries = {**saved, **added}
    else:
        return dict(saved)
    if warns:
        _warnings.warn(
            "the method's rule has changed since this checkpoint was saved. The run keeps its "
            "weights, moments and outer state, and goes on under today's rule"
        )
    return entries
