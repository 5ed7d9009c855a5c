"""Times how long steps wait for their all-reduces, on a GPU with events that block nobody."""

import collections
import contextlib
import time
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._base._step_times import StepTimes
from starling._base.gpu import _instants
from starling._base.gpu._instants import Instant, elapsed_ms
from starling._model._script_time import ScriptTime, ScriptTimeReader, script_clock


class _Reduction(NamedTuple):
    """The instants of one all-reduce of the model."""

    first_bucket: Instant
    last_bucket: Instant
    mean: Instant


class _Step(NamedTuple):
    """The instants of a step, which a GPU may not have reached yet."""

    number: int
    begin: Instant
    end: Instant
    reductions: list[_Reduction]
    script: ScriptTime
    sending_seconds: float


class WaitMeter:
    """Collects the instants of the steps, and reports each step once the device has made it."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._count = 0
        self._last_end: Instant | None = None
        self._reductions: list[_Reduction] = []
        self._steps: collections.deque[_Step] = collections.deque()
        self._is_on_cpu = device.type == "cpu"
        self._script_time = ScriptTimeReader(device)
        self._sending_seconds = 0.0

    def pause(self) -> None:
        """Stops the script's clock, and measures nothing until the next call of `end_step`."""
        self._last_end = None
        self._reductions = []
        self._script_time.stop()

    def restart(self) -> None:
        self.pause()
        self._steps.clear()

    def now(self) -> Instant:
        return _instants.now(self._device)

    @contextlib.contextmanager
    def sending(self) -> Iterator[None]:
        """Encloses the sending of a bucket."""
        begin = time.perf_counter()
        with script_clock.stopped():
            yield
        self._sending_seconds += time.perf_counter() - begin

    @contextlib.contextmanager
    def waiting(self, first_bucket: Instant) -> Iterator[None]:
        """Encloses the wait for the mean, which follows the last bucket."""
        last_bucket = self.now()
        with script_clock.stopped():
            yield
        if self._last_end is not None:  # A script that updates by hand never ends a step.
            self._reductions.append(_Reduction(first_bucket, last_bucket, self.now()))

    def end_step(self) -> None:
        end = self.now()
        script = self._script_time.take()
        self._count += 1
        if self._last_end is not None and self._reductions:
            step = _Step(
                number=self._count,
                begin=self._last_end,
                end=end,
                reductions=self._reductions,
                script=script,
                sending_seconds=self._sending_seconds,
            )
            self._steps.append(step)
        self._last_end = end
        self._reductions = []
        self._sending_seconds = 0.0

    def take_oldest(self) -> StepTimes:
        if not self._steps or not _instants.has_passed(self._steps[0].end):
            return StepTimes()
        step = self._steps.popleft()
        reductions = step.reductions
        period_ms = elapsed_ms(step.begin, step.end)
        wait_ms = sum(elapsed_ms(one.last_bucket, one.mean) for one in reductions)
        lost_ms = max(0, period_ms - wait_ms - 1e3 * step.script.alone) if self._is_on_cpu else 0
        work_ms = min(lost_ms, 1e3 * (step.sending_seconds + step.script.contention))
        return StepTimes(
            number=step.number,
            period_ms=period_ms,
            wait_ms=wait_ms,
            overlap_ms=sum(elapsed_ms(one.first_bucket, one.last_bucket) for one in reductions),
            reductions=len(reductions),
            work_ms=work_ms,
            overhead_ms=lost_ms - work_ms,
        )
