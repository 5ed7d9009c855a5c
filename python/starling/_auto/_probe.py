"""Times small all-reduces, where the steps themselves cannot tell what a method would cost."""

import math
import time

import torch

from starling._auto._choice import TimeShares
from starling._base.gpu import _device
from starling._ddp._group import ReplicaGroup
from starling._ddp._status import StepPhase

_FEWEST_ENTRIES = 1 << 12
_MOST_ENTRIES = 1 << 22
_GROWTH = 4
_ENOUGH_MS = 50
_REPEATS = 3
_FLOAT32_BYTES = 4


def _time_once(job: ReplicaGroup, group: ReplicaGroup, values: torch.Tensor) -> float:
    """Returns the shortest time of any process, since the others have also waited for the last."""
    _device.synchronize(values.device)
    begin = time.perf_counter()
    group.comm.sum(values)
    _device.synchronize(values.device)
    ms = 1e3 * (time.perf_counter() - begin)
    return min(one for (one,) in job.gather(StepPhase.BETWEEN_STEPS, [ms]))


def _best_ms(job: ReplicaGroup, group: ReplicaGroup, values: torch.Tensor) -> float:
    return min(_time_once(job, group, values) for _ in range(_REPEATS))


def _entries(size: float) -> int:
    return max(1, min(math.ceil(size / _FLOAT32_BYTES), _MOST_ENTRIES))


def is_slower_than(seconds: float, job: ReplicaGroup, size: int, device: torch.device) -> bool:
    """Tells that of an all-reduce of `size` bytes, from growing ones. All processes call it."""

    def extrapolated_seconds(ms: float, entries: int) -> float:
        return ms / 1e3 * max(1, size / (_FLOAT32_BYTES * entries))

    entries = min(_FEWEST_ENTRIES, _entries(size))
    latency_ms = _best_ms(job, job, torch.zeros(1, device=device))
    while True:
        values = torch.zeros(entries, device=device)
        ms = _time_once(job, job, values)
        if extrapolated_seconds(ms, entries) < seconds:
            return False
        if entries == _entries(size) or ms > _ENOUGH_MS + _GROWTH * latency_ms:
            transfer_ms = _best_ms(job, job, values) - latency_ms
            return extrapolated_seconds(transfer_ms, entries) >= seconds
        entries = min(_GROWTH * entries, _entries(size))


def time_shares(
    job: ReplicaGroup, node: ReplicaGroup | None, size: float, ms: float, device: torch.device
) -> TimeShares:
    """Takes the bytes of a step's all-reduce and its time, of which it sends only a part."""
    entries = _entries(size * min(1, _ENOUGH_MS / max(ms, 1e-3)))
    values = torch.zeros(entries, device=device)
    exact_ms = _best_ms(job, job, values)
    bfloat16_ms = _best_ms(job, job, values.bfloat16())
    in_node_ms = 0 if node is None else _best_ms(job, node, values)
    return TimeShares(max(bfloat16_ms / exact_ms, 0.5), in_node_ms / exact_ms)
