"""What one worker has measured, and what the optimizers of its process have measured together."""

import collections
import operator
from collections.abc import Callable
from typing import NamedTuple


class WorkerTimes(NamedTuple):
    """One worker's measurements. Sites send them in this order."""

    step_ms: float  # the median, or 0 if it has timed no step
    shortest_step_ms: float
    compression_ms: float  # This, the exchange and its size are those of a whole interval.
    latency_ms: float
    exchange_ms: float
    may_idle: float  # 1 or 0
    total_steps: float  # 0 if the run's length is unknown
    exchange_mb: float


class LinkTotals(NamedTuple):
    """What the exchanges of all optimizers in this process have taken."""

    work_seconds: float = 0
    waiting_seconds: float = 0
    bytes_sent: float = 0

    def plus(self, other: "LinkTotals") -> "LinkTotals":
        return LinkTotals(*map(operator.add, self, other))

    def minus(self, other: "LinkTotals") -> "LinkTotals":
        return LinkTotals(*map(operator.sub, self, other))


class PendingTimes(NamedTuple):
    """The times of a mixing, which can be recorded once the GPU has made it."""

    is_due: Callable[[], bool]
    record: Callable[[], None]


class LinkUse:
    """The totals that the optimizers of this process share, as they share its link."""

    def __init__(self) -> None:
        self.probing_ms = 0.0  # It is no part of anybody's steps.
        self.totals = LinkTotals()
        self._pending: collections.deque[PendingTimes] = collections.deque()

    def add_probe(self, ms: float) -> None:
        self.probing_ms += ms

    def add(self, more: LinkTotals) -> None:
        self.totals = self.totals.plus(more)

    def add_synchronization(self, waiting_seconds: float) -> None:
        """Counts a wait of the script for the whole GPU, which has then made all mixings."""
        self._record_those_due()
        self.add(LinkTotals(waiting_seconds=waiting_seconds))

    def record_in_order(self, times: PendingTimes) -> None:
        self._pending.append(times)
        self._record_those_due()

    def _record_those_due(self) -> None:
        while self._pending and self._pending[0].is_due():
            self._pending.popleft().record()


link_use = LinkUse()
