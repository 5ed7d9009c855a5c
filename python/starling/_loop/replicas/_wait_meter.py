"""Times how long steps wait for their all-reduces, on a GPU with events that block nobody."""

import collections
import time
from typing import NamedTuple

import torch

from starling._gpu import _instants
from starling._gpu._instants import Instant, elapsed_ms


class StepTimes(NamedTuple):
    """One process's times of one step."""

    number: float = 0  # from 1 on, and 0 if there is no step to report
    period_ms: float = 0  # since the step before
    wait_ms: float = 0  # between the last gradient and the mean
    overlap_ms: float = 0  # between the first bucket and the last gradient
    reductions: float = 0


class _Reduction(NamedTuple):
    """The instants of one all-reduce of the model."""

    first_bucket: Instant
    last_gradient: Instant
    mean: Instant


class _Step(NamedTuple):
    """The instants of a step, which a GPU may not have reached yet."""

    number: int
    begin: Instant
    end: Instant
    reductions: list[_Reduction]


class WaitMeter:
    """Collects the instants of the steps, and reports each step once the device has made it."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self.is_on = True
        self._count = 0
        self._last_end: Instant | None = None
        self._reductions: list[_Reduction] = []
        self._steps: collections.deque[_Step] = collections.deque()

    def restart(self, is_on: bool) -> None:
        self.is_on = is_on
        self._last_end = None
        self._reductions = []
        self._steps.clear()

    def now(self) -> Instant:
        return _instants.now(self._device) if self.is_on else time.perf_counter()

    def add_reduction(self, first_bucket: Instant, last_gradient: Instant) -> None:
        """Is called when the mean has arrived."""
        if self.is_on:
            self._reductions.append(_Reduction(first_bucket, last_gradient, self.now()))

    def end_step(self) -> None:
        if not self.is_on:
            return
        end = self.now()
        self._count += 1
        if self._last_end is not None and self._reductions:
            self._steps.append(_Step(self._count, self._last_end, end, self._reductions))
        self._last_end = end
        self._reductions = []

    def take_oldest(self) -> StepTimes:
        if not self._steps or not _instants.has_passed(self._steps[0].end):
            return StepTimes()
        number, begin, end, reductions = self._steps.popleft()
        return StepTimes(
            number=number,
            period_ms=elapsed_ms(begin, end),
            wait_ms=sum(elapsed_ms(one.last_gradient, one.mean) for one in reductions),
            overlap_ms=sum(elapsed_ms(one.first_bucket, one.last_gradient) for one in reductions),
            reductions=len(reductions),
        )
