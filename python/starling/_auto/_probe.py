"""Times small all-reduces, where the steps themselves cannot tell what a method would cost."""

import contextlib
import math
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import torch

from starling._base.gpu import _device

AllReduce = Callable[[torch.Tensor], object]

_FEWEST_ENTRIES = 1 << 12
_MOST_ENTRIES = 1 << 22
_GROWTH = 4
_ENOUGH_MS = 50
_LINK_PROBE_MS = 20
_REPEATS = 3
_FLOAT32_BYTES = 4


class LinkTiming(NamedTuple):
    """What an all-reduce takes, without the waits for a core."""

    latency_ms: float
    ms_per_mb: float  # of the values


class ProbeResult(NamedTuple):
    """What the processes find out together before they change their method."""

    link: LinkTiming
    node_time_share: float
    spent_ms: float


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
    """Times the all-reduce `job`. All processes make the same calls, and get one result.

    `gather` returns the numbers that all of them have given it.
    """

    def __init__(
        self, job: AllReduce, gather: Callable[[int], list[int]], device: torch.device
    ) -> None:
        self._job = job
        self._gather = gather
        self._device = device
        self.spent_ms = 0.0

    def _zeros(self, entries: int) -> torch.Tensor:
        return torch.zeros(entries, device=self._device)

    def _time_once(self, all_reduce: AllReduce, values: torch.Tensor) -> float:
        """Returns the shortest time of any process. The others have also waited for the last."""
        _device.synchronize(self._device)
        begin = time.perf_counter()
        all_reduce(values)
        _device.synchronize(self._device)
        nanoseconds = self._gather(math.ceil(1e9 * (time.perf_counter() - begin)))
        self.spent_ms += max(nanoseconds) / 1e6
        return min(nanoseconds) / 1e6

    def _best_ms(self, all_reduce: AllReduce, values: torch.Tensor) -> float:
        return min(self._time_once(all_reduce, values) for _ in range(_REPEATS))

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

    def _latency_ms(self) -> tuple[float, float]:
        """Returns it without and with the time in which the threads have waited for a core."""
        before = _nanoseconds_without_core()
        ms = self._time_once(self._job, self._zeros(1))
        nanoseconds = self._gather(_nanoseconds_without_core() - before)
        return max(0, ms - sum(nanoseconds) / 1e6), ms

    def time_link(self) -> LinkTiming:
        """A crowded processor delays each message, but hardly slows one that is long enough."""
        latencies_ms, delays_ms = zip(*(self._latency_ms() for _ in range(_REPEATS)), strict=True)
        enough_ms = _LINK_PROBE_MS + _GROWTH * max(delays_ms)
        entries = _FEWEST_ENTRIES
        ms = self._time_once(self._job, self._zeros(entries))
        while entries < _MOST_ENTRIES and ms < enough_ms / 2:
            entries = min(math.ceil(entries * min(enough_ms / ms, _GROWTH)), _MOST_ENTRIES)
            ms = self._time_once(self._job, self._zeros(entries))
        ms = min(ms, self._time_once(self._job, self._zeros(entries)))
        transfer_ms = max(ms - min(delays_ms), ms / _GROWTH)
        return LinkTiming(min(latencies_ms), transfer_ms * 1e6 / (_FLOAT32_BYTES * entries))

    def time_share_of_node(self, node: AllReduce, link: LinkTiming) -> float:
        """Returns the time of a long all-reduce over `node`, over that of one in the job."""
        entries = _entries(1e6 * _ENOUGH_MS / link.ms_per_mb)
        transfer_ms = self._best_ms(node, self._zeros(entries)) - self._best_ms(
            node, self._zeros(1)
        )
        return max(0, transfer_ms) * 1e6 / (_FLOAT32_BYTES * entries * link.ms_per_mb)
