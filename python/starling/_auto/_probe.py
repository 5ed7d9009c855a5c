"""Times small all-reduces, where the steps themselves cannot tell what a method would cost."""

import contextlib
import math
import time
from pathlib import Path

import torch

from starling._auto._choice import TimeShares
from starling._base.gpu import _device
from starling._comm._communicator import Call, Communicator

_FEWEST_ENTRIES = 1 << 12
_MOST_ENTRIES = 1 << 22
_GROWTH = 4
_ENOUGH_MS = 50
_REPEATS = 3
_FLOAT32_BYTES = 4


def _entries(size: float) -> int:
    return max(1, min(math.ceil(size / _FLOAT32_BYTES), _MOST_ENTRIES))


def _nanoseconds_without_core() -> int:
    """Returns how long this process's threads have been ready without running."""
    total = 0
    for path in Path("/proc/self/task").glob("*/schedstat"):
        with contextlib.suppress(OSError):  # The thread may have ended.
            total += int(path.read_bytes().split()[1])
    return total


class Probe:
    """Times all-reduces over `job`. All its processes make the same calls, and get one result."""

    def __init__(self, job: Communicator, device: torch.device) -> None:
        self._job = job
        self._device = device

    def _zeros(self, entries: int) -> torch.Tensor:
        return torch.zeros(entries, device=self._device)

    def _time_once(self, comm: Communicator, values: torch.Tensor) -> float:
        """Returns the shortest time of any process. The others have also waited for the last."""
        _device.synchronize(self._device)
        begin = time.perf_counter()
        comm.sum(values)
        _device.synchronize(self._device)
        rows = self._job.checked_barrier(Call.PROBE, math.ceil(1e9 * (time.perf_counter() - begin)))
        return min(nanoseconds for (nanoseconds,) in rows) / 1e6

    def _best_ms(self, comm: Communicator, values: torch.Tensor) -> float:
        return min(self._time_once(comm, values) for _ in range(_REPEATS))

    def is_slower_than(self, seconds: float, size: int) -> bool:
        """Tells that of an all-reduce of `size` bytes, from growing ones."""

        def extrapolated_seconds(ms: float, entries: int) -> float:
            return ms / 1e3 * max(1, size / (_FLOAT32_BYTES * entries))

        entries = min(_FEWEST_ENTRIES, _entries(size))
        latency_ms = None
        while True:
            values = self._zeros(entries)
            ms = self._time_once(self._job, values)
            if extrapolated_seconds(ms, entries) < seconds:
                return False
            latency_ms = latency_ms or self._best_ms(self._job, self._zeros(1))
            if entries == _entries(size) or ms > _ENOUGH_MS + _GROWTH * latency_ms:
                transfer_ms = self._best_ms(self._job, values) - latency_ms
                return extrapolated_seconds(transfer_ms, entries) >= seconds
            entries = min(_GROWTH * entries, _entries(size))

    def _latency_ms(self) -> float:
        """Leaves out the time in which the threads have waited for a core."""
        before = _nanoseconds_without_core()
        ms = self._time_once(self._job, self._zeros(1))
        rows = self._job.checked_barrier(Call.PROBE, _nanoseconds_without_core() - before)
        return max(0, ms - sum(nanoseconds for (nanoseconds,) in rows) / 1e6)

    def link_ms(self, size: float, messages: float) -> float:
        """Returns what the link alone would take for all-reduces with `size` bytes in all.

        A crowded processor delays each message, but hardly slows a long one.
        """
        latency_ms = min(self._latency_ms() for _ in range(_REPEATS))
        entries = _FEWEST_ENTRIES
        while entries < _MOST_ENTRIES:
            if self._time_once(self._job, self._zeros(entries)) > _ENOUGH_MS + 2 * latency_ms:
                break
            entries *= _GROWTH
        transfer_ms = max(0, self._best_ms(self._job, self._zeros(entries)) - latency_ms)
        return messages * latency_ms + transfer_ms * size / (_FLOAT32_BYTES * entries)

    def time_shares(self, node: Communicator | None, size: float, ms: float) -> TimeShares:
        """Takes the bytes of a step's all-reduce and its time, of which it sends only a part."""
        values = self._zeros(_entries(size * min(1, _ENOUGH_MS / max(ms, 1e-3))))
        exact_ms = self._best_ms(self._job, values)
        bfloat16_ms = self._best_ms(self._job, values.bfloat16())
        in_node_ms = 0 if node is None else self._best_ms(node, values)
        return TimeShares(max(bfloat16_ms / exact_ms, 0.5), in_node_ms / exact_ms)
