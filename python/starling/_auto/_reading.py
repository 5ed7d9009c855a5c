"""Tells method="auto" whether idle steps save time in a loop that reads batches in them too.

The Trainer and Lightning do that. A loop over steps() does not, so its loader is not timed.
"""

import dataclasses
import itertools
import time
from collections.abc import Iterable, Iterator
from typing import TypeVar

_Batch = TypeVar("_Batch")

_NOTABLE_WAIT = 0.1  # as a share of the steps' time; to receive a finished batch takes less


@dataclasses.dataclass
class ReadingTime:
    """The time that this process has spent on reading batches."""

    loading_seconds: float = 0  # It has made these batches itself.
    waiting_seconds: float = 0  # for a loader's workers


_totals = ReadingTime()


def timed_batches(loader: Iterable[_Batch]) -> Iterator[_Batch]:
    """Yields one pass of a loader that is also read in idle steps."""
    has_workers = bool(getattr(loader, "num_workers", 0))
    batches = iter(loader)
    if has_workers:  # Their start says nothing of their speed.
        yield from itertools.islice(batches, 1)
    begin = time.perf_counter()
    for batch in batches:
        seconds = time.perf_counter() - begin
        if has_workers:
            _totals.waiting_seconds += seconds
        else:
            _totals.loading_seconds += seconds
        yield batch
        begin = time.perf_counter()


class ReadingClock:
    """Divides the process's time of reading among steps."""

    def __init__(self) -> None:
        self._earlier = dataclasses.replace(_totals)

    def take(self) -> ReadingTime:
        """Returns the time since the last call."""
        earlier = self._earlier
        self._earlier = dataclasses.replace(_totals)
        return ReadingTime(
            _totals.loading_seconds - earlier.loading_seconds,
            _totals.waiting_seconds - earlier.waiting_seconds,
        )


class StepTimeSum:
    """Adds up the time of steps, and the part of it in which they have read their batches."""

    def __init__(self) -> None:
        self.trained_steps = 0
        self._steps = 0
        self._seconds = 0.0
        self._reads = ReadingTime()

    def add(self, seconds: float, has_trained: bool, reads: ReadingTime) -> None:
        self.trained_steps += has_trained
        self._steps += 1
        self._seconds += seconds
        self._reads.loading_seconds += reads.loading_seconds
        self._reads.waiting_seconds += reads.waiting_seconds

    def _reading_seconds(self) -> float:
        return self._reads.loading_seconds + self._reads.waiting_seconds

    def _compute_per_step(self) -> float:
        return (self._seconds - self._reading_seconds()) / self.trained_steps

    def _do_workers_set_pace(self) -> bool:
        return self._reads.waiting_seconds > _NOTABLE_WAIT * self._seconds

    def is_limited_by_data(self) -> bool:
        """Whether the loader needs longer for a step's batches than the passes and the update.

        Two sites then train on fewer batches per second with every step in which this one idles.
        """
        if not self.trained_steps or not self._reading_seconds():
            return False
        # Workers load during the passes too, so they have needed all the time of the steps.
        loader_seconds = self._seconds if self._do_workers_set_pace() else self._reading_seconds()
        return loader_seconds / self._steps > self._compute_per_step()

    def seconds_per_trained_step(self) -> float:
        """Includes the time of the idle steps, unless more of them could not make up for it."""
        if self.is_limited_by_data() or self._do_workers_set_pace():
            return self._compute_per_step() + self._reading_seconds() / self._steps
        return self._seconds / self.trained_steps
