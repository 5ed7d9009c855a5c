"""Times how long steps wait for their all-reduces, on a GPU with events that block nobody."""

import collections
import contextlib
import dataclasses
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._base import _torch_internals
from starling._base._step_times import StepTimes
from starling._base.gpu import _device, _instants
from starling._base.gpu._instants import Instant, elapsed_ms
from starling._model._hooks import not_compiled
from starling._model._script_time import ScriptTime, ScriptTimeReader, script_clock


class _Span(NamedTuple):
    """Two instants, which a GPU may not have reached yet."""

    begin: Instant
    end: Instant


def _total_ms(spans: list[_Span]) -> float:
    return sum(elapsed_ms(*span) for span in spans)


@dataclasses.dataclass
class _Spans:
    """What a step has spent on its all-reduces."""

    in_hook: list[_Span] = dataclasses.field(default_factory=list)
    waits: list[_Span] = dataclasses.field(default_factory=list)  # They lie inside those.
    overlaps: list[_Span] = dataclasses.field(default_factory=list)  # one for each backward pass
    copies_out: list[_Span] = dataclasses.field(default_factory=list)  # of DDP's buckets, on a CPU
    of_optimizer: list[_Span] = dataclasses.field(default_factory=list)  # steps that communicate
    entries: int = 0  # of all its buckets


class _Step(NamedTuple):
    """A step that has ended on the host."""

    number: int
    period: _Span
    spans: _Spans
    script: ScriptTime


class WaitMeter:
    """Collects the instants of the steps, and reports each step once the device has made it."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._count = 0
        self._last_end: Instant | None = None
        self._spans = _Spans()
        self._first_bucket: Instant | None = None
        self._is_beside = False
        self._copies_begin: Instant | None = None
        self._optimizer_begin: Instant | None = None
        self._steps: collections.deque[_Step] = collections.deque()
        self._is_on_cpu = device.type == "cpu"
        self._script_time = ScriptTimeReader(device)

    def pause(self) -> None:
        """Stops the script's clock, and measures nothing until the next call of `end_step`."""
        self._last_end = None
        self._spans = _Spans()
        self._script_time.stop()

    def restart(self) -> None:
        self.pause()
        self._steps.clear()

    def _now(self) -> Instant:
        return _instants.now(self._device)

    @contextlib.contextmanager
    def in_hook(self, is_last: bool, entries: int) -> Iterator[None]:
        """Encloses all that the hook does for a bucket."""
        begin = self._now()
        with script_clock.stopped():
            yield
        end = self._now()
        first_bucket = self._first_bucket or (begin if is_last else end)
        self._first_bucket = None if is_last else first_bucket
        if self._last_end is not None:  # A script that updates by hand never ends a step.
            self._spans.entries += entries
            self._spans.in_hook.append(_Span(begin, end))
            if is_last:
                self._spans.overlaps.append(_Span(first_bucket, begin))

    @contextlib.contextmanager
    def beside(self, compute_stream: "torch.cuda.Stream", entries: int) -> Iterator[None]:
        """Encloses a bucket on a side stream, of which the backward pass waits for its last."""
        with _device.on_stream(compute_stream):
            begin = self._now()
        self._is_beside = True
        try:
            yield
        finally:
            self._is_beside = False
        wait = _Span(begin, self._now())
        spans = self._spans
        if self._last_end is None:
            return
        spans.entries += entries
        if self._first_bucket is not None and spans.waits:
            del spans.in_hook[-1], spans.waits[-1], spans.overlaps[-1]
        self._first_bucket = self._first_bucket or begin
        spans.in_hook.append(wait)
        spans.waits.append(wait)
        spans.overlaps.append(_Span(self._first_bucket, begin))

    def begin_pass(self) -> None:
        """Precedes the first call of `beside` in a backward pass."""
        self._first_bucket = None

    def time_reducer(self) -> None:
        """Follows the last bucket's hook, after which DDP queues its copies out of the buckets."""
        if self._is_on_cpu and self._last_end is not None:
            _torch_internals.after_backward(self._before_copies)

    @not_compiled
    def _before_copies(self) -> None:
        if self._copies_begin is None:  # One span encloses the copies of several wrappers.
            self._copies_begin = self._now()
            _torch_internals.after_backward(self._after_copies)

    @not_compiled
    def _after_copies(self) -> None:
        assert self._copies_begin is not None
        self._spans.copies_out.append(_Span(self._copies_begin, self._now()))
        self._copies_begin = None

    @contextlib.contextmanager
    def waiting(self) -> Iterator[None]:
        begin = self._now()
        yield
        if self._last_end is not None and not self._is_beside:
            self._spans.waits.append(_Span(begin, self._now()))

    def time_exchange_of_optimizer(self, has_begun: bool) -> None:
        """Encloses a step() that communicates, which one worker alone would not have to."""
        if self._last_end is None:
            self._optimizer_begin = None
        elif has_begun:
            self._optimizer_begin = self._now()
        elif self._optimizer_begin is not None:
            self._spans.of_optimizer.append(_Span(self._optimizer_begin, self._now()))

    def end_step(self) -> None:
        end = self._now()
        script = self._script_time.take()
        self._count += 1
        if self._last_end is not None and self._spans.overlaps:
            self._steps.append(_Step(self._count, _Span(self._last_end, end), self._spans, script))
        self._last_end = end
        self._spans = _Spans()

    def begin_step(self) -> None:
        """Leaves the time since `end_step` out of the next step."""
        self._last_end = self._now()
        self._script_time.take()

    def take_oldest(self, model_entries: int) -> StepTimes:
        if not self._steps or not _instants.has_passed(self._steps[0].period.end):
            return StepTimes()
        number, period, spans, script = self._steps.popleft()
        period_ms = elapsed_ms(*period)
        wait_ms = _total_ms(spans.waits)
        work_ms = max(0, _total_ms(spans.in_hook) - wait_ms)
        lost_ms = work_ms
        if self._is_on_cpu:
            lost_ms = max(0, period_ms - wait_ms - 1e3 * script.alone)
            work_ms = min(lost_ms, work_ms + 1e3 * script.contention)
        return StepTimes(
            number=number,
            period_ms=period_ms,
            wait_ms=wait_ms,
            overlap_ms=_total_ms(spans.overlaps),
            reductions=max(spans.entries, 1) / model_entries,
            work_ms=work_ms,
            overhead_ms=lost_ms - work_ms + _total_ms(spans.of_optimizer),
            # The copies into the buckets cannot be timed, and take about as long as those out.
            reducer_ms=2 * _total_ms(spans.copies_out),
        )
