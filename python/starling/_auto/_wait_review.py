"""Collects the waits of all-reduce, and says when method="auto" is to judge them.

All processes give it the same numbers, and so decide alike.
"""

import enum
import statistics
from typing import NamedTuple

from starling._base._step_times import StepTimes

_SHORTEST_STEP_MS = 1e-3  # The chooser divides by it.
_FEWEST_FIRST_STEPS = 2
_FIRST_STEPS = 7  # The very first one has no period.

# A later window ends once it has both of these.
_WINDOW_STEPS = 4
_WINDOW_MS = 2e3

# Local steps are final, so the link must stay slow for a share of the run so far, within limits.
_PATIENCE_SHARE = 0.1
_LEAST_PATIENCE_MS = 1e4
_MOST_PATIENCE_MS = 6e5
_FEWEST_SLOW_WINDOWS = 2


class WindowKind(enum.Enum):
    """Which steps the waits are from."""

    EARLY = "In the first steps, only a clear gain counts."
    FIRST = "The first steps are complete."
    LATER = "A window is complete."


class Waits(NamedTuple):
    """The typical step of a window."""

    kind: WindowKind
    compute_ms: float  # of the slowest process, with the next two
    work_ms: float
    reducer_ms: float
    alone_ms: list[float]  # by process
    wait_ms: float
    overlap_ms: float
    reductions: float
    window_ms: float

    @property
    def share(self) -> float:
        return self.wait_ms / (self.compute_ms + self.wait_ms)


class WaitReview:
    """Keeps each step's shortest wait. The longer ones include a wait for a slower process."""

    def __init__(self, processes: int) -> None:
        self._processes = processes
        self._incomplete: dict[float, dict[int, StepTimes]] = {}  # by step and process
        self._begin_window()
        self._is_first = True
        self._run_ms = 0.0
        self.forget_slow_windows()

    def restart(self) -> None:
        """Follows a change of the method. The first steps begin again unless they are complete."""
        self._incomplete.clear()
        self._begin_window()
        self.forget_slow_windows()

    def _begin_window(self) -> None:
        self._window: list[StepTimes] = []
        self._window_ms = 0.0
        self._alone_ms: list[list[float]] = [[] for _ in range(self._processes)]

    @property
    def is_first(self) -> bool:
        """Whether the first steps are still being measured."""
        return self._is_first

    def forget_slow_windows(self) -> None:
        self._slow_windows = 0
        self._slow_ms = 0.0

    def add(self, by_process: list[StepTimes], steps: int) -> Waits | None:
        """Takes a sample that stands for so many `steps`. A GPU's process reports it late."""
        for process, times in enumerate(by_process):
            if times.number:
                self._incomplete.setdefault(times.number, {})[process] = times
        complete = [n for n, found in self._incomplete.items() if len(found) == self._processes]
        if not complete:
            return None
        for number in complete:
            of_step = self._incomplete[number]
            for process, times in of_step.items():
                self._alone_ms[process].append(max(times.alone_ms, _SHORTEST_STEP_MS))
            step = min(of_step.values(), key=lambda times: times.wait_ms)
            self._window.append(step)
            self._window_ms += steps * step.period_ms
            self._run_ms += steps * step.period_ms
        self._incomplete = {n: found for n, found in self._incomplete.items() if n > max(complete)}
        return self._first_waits() if self._is_first else self._later_waits()

    def _summary(self, kind: WindowKind, wait_ms: float) -> Waits:
        window = self._window
        compute_ms = statistics.median_low(step.period_ms - step.wait_ms for step in window)
        return Waits(
            kind=kind,
            compute_ms=max(compute_ms, _SHORTEST_STEP_MS),
            work_ms=statistics.median_low(step.work_ms for step in window),
            reducer_ms=statistics.median_low(step.reducer_ms for step in window),
            alone_ms=[*map(statistics.median_low, self._alone_ms)],
            wait_ms=wait_ms,
            overlap_ms=statistics.median_low(step.overlap_ms for step in window),
            reductions=statistics.median_low(step.reductions for step in window),
            window_ms=self._window_ms,
        )

    def _first_waits(self) -> Waits | None:
        if len(self._window) < _FEWEST_FIRST_STEPS:
            return None
        least_ms = min(step.wait_ms for step in self._window)  # Disturbances only lengthen it.
        if len(self._window) < _FIRST_STEPS:
            return self._summary(WindowKind.EARLY, least_ms)
        waits = self._summary(WindowKind.FIRST, least_ms)
        self._begin_window()
        self._is_first = False
        return waits

    def _later_waits(self) -> Waits | None:
        window = self._window
        if len(window) < _WINDOW_STEPS or self._window_ms < _WINDOW_MS:
            return None
        waits = self._summary(
            WindowKind.LATER, statistics.median_low(one.wait_ms for one in window)
        )
        self._begin_window()
        return waits

    def has_lasted(self, waits: Waits, is_final: bool) -> bool:
        """Counts a later window in which another method would have paid."""
        self._slow_windows += 1
        self._slow_ms += waits.window_ms
        patience_ms = _PATIENCE_SHARE * (self._run_ms - self._slow_ms)
        patience_ms = min(max(patience_ms, _LEAST_PATIENCE_MS), _MOST_PATIENCE_MS)
        is_long = self._slow_ms >= patience_ms or not is_final
        return self._slow_windows >= _FEWEST_SLOW_WINDOWS and is_long
