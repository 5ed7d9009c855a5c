"""Times ordinary steps and exchanges for method="auto", without holding up any of them."""

import collections
import contextlib
import functools
import itertools
import statistics
import time
import weakref
from collections.abc import Iterator
from typing import NamedTuple

from starling._auto._choice import compression_ms_of
from starling._auto._reading import ReadingClock, ReadingTime, StepTimeSum
from starling._auto._spans import Span, SpanTimer, SpanTimes, Timestamp
from starling._auto._worker_times import LinkTotals, PendingTimes, WorkerTimes, link_use
from starling._method.engine._schedule import AutoSchedule
from starling._method.engine._session import Session
from starling._model._script_time import ScriptTime, ScriptTimeReader, script_clock

# A window ends once it has all of these, and a whole interval.
_SHORTEST_SECONDS = 2.0
_FEWEST_STEPS = 8
_FEWEST_TRAINED_STEPS = 4
_FEWEST_TURNS = 2

_MOST_KEPT_TURNS = 256
_NOTABLE_WAIT = 0.1  # as a share of the steps that hide an exchange


class _Pause(NamedTuple):
    """What has happened in a step beside training."""

    is_there: bool = False
    evaluates: bool = False


class _Step(NamedTuple):
    """A step whose times the GPU may not know yet."""

    training: Span | None  # since the step before
    mixing: Span
    bytes_sent: int
    reads: ReadingTime
    script: ScriptTime
    has_trained: bool
    mixes: bool
    pause: _Pause


class _Sums:
    """What the steps of one window have added up to."""

    def __init__(self) -> None:
        self.steps = 0
        self.turns = 0
        self.link = LinkTotals()
        self.work_at_turns = collections.deque([0.0], maxlen=_MOST_KEPT_TURNS)
        self.step_times = StepTimeSum()
        self.training_seconds = 0.0
        self.script = ScriptTime()  # within those


class TimingWindow:
    """One process's times since the members have last reviewed their choice.

    A pause is the time of an evaluation or a checkpoint, which is no part of the steps' time.
    On a GPU, a step's times are mostly read in the next one.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._last_end: Timestamp | None = None
        self._totals_at_last_end = link_use.totals
        self._reading = ReadingClock()
        self._script_time = ScriptTimeReader(session.parameters.device)
        self._step_seconds = 0.0  # the mean of the latest window that has a step
        self._pause = _Pause()
        self._had_paused = False  # in the step before
        self._evaluating_steps: collections.deque[float] = collections.deque(maxlen=2)
        self.restart()

    def restart(self) -> None:
        self._begin = time.perf_counter()
        self._earlier_exchanges = self._exchange_seconds()
        self._sums = _Sums()

    def note_pause(self, evaluates: bool) -> None:
        self._pause = _Pause(True, evaluates or self._pause.evaluates)

    def _exchange_seconds(self) -> tuple[int, float, float]:
        agent = self._session.membership.agent
        return agent.exchange_seconds() if agent else (0, 0, 0)

    @contextlib.contextmanager
    def mixing(self, has_trained: bool) -> Iterator[None]:
        """Encloses what follows the optimizer's update in each step."""
        session = self._session
        if self._last_end is None:
            self.restart()
        earlier_bytes = session.bytes_sent
        timer = SpanTimer()
        with timer.timing(session), script_clock.stopped():
            yield
        step = _Step(
            training=self._last_end and Span(self._last_end, timer.span.begin, []),
            mixing=timer.span,
            bytes_sent=session.bytes_sent - earlier_bytes,
            reads=self._reading.take(),
            script=self._script_time.take(),
            has_trained=has_trained,
            mixes=session.engine.mixes(),
            pause=self._pause,
        )
        self._last_end = timer.span.end
        self._pause = _Pause()
        # The queue is global, and must not keep the session alive.
        record = functools.partial(_record_if_alive, weakref.ref(self), step, self._sums)
        link_use.record_in_order(PendingTimes(timer.span.has_passed, record))

    def record(self, step: _Step, sums: _Sums) -> None:
        membership = self._session.membership
        if step.training is None:
            self._totals_at_last_end = link_use.totals
        else:
            self._add_training(step, step.training.times(), sums)
        self._had_paused = step.pause.is_there
        times = step.mixing.times()
        if times.hidden_waiting:
            membership.discount_waits(times.hidden_waiting)
        link_use.add(LinkTotals(times.work, times.waiting, step.bytes_sent))
        sums.link = sums.link.plus(link_use.totals.minus(self._totals_at_last_end))
        self._totals_at_last_end = link_use.totals
        if step.mixes:
            sums.turns += 1
            sums.work_at_turns.append(sums.link.work_seconds)

    def _add_training(self, step: _Step, times: SpanTimes, sums: _Sums) -> None:
        """Leaves out the mixings of other optimizers, and the waits for the link."""
        others = link_use.totals.minus(self._totals_at_last_end)
        seconds = times.work - others.work_seconds
        if not self._session.membership.agent:
            seconds -= others.waiting_seconds
        sums.steps += 1
        if self._had_paused or not step.pause.is_there:  # What happens in every step belongs to it.
            sums.step_times.add(seconds, step.has_trained, step.reads)
            sums.training_seconds += seconds
            sums.script = sums.script.plus(step.script)
            if sums.step_times.trained_steps:
                self._step_seconds = sums.step_times.seconds_per_trained_step()
        elif step.pause.evaluates:
            self._evaluating_steps.append(seconds - step.has_trained * self._step_seconds)

    def evaluation_ms(self) -> float:
        """Returns the shorter of the last two evaluations, each with its checkpoint."""
        return 1e3 * max(0, min(self._evaluating_steps, default=0))

    def waiting_ms(self) -> float:
        """Returns the mean wait of a step in its mixings."""
        return 1e3 * self._sums.link.waiting_seconds / self._sums.steps

    def overhead_share(self) -> float:
        """Returns the share of the steps' time that the script would not need without Starling."""
        alone_seconds = self._sums.script.in_script - self._contention_seconds()
        steps_seconds = self._sums.training_seconds - self._contention_seconds()
        return 1 - alone_seconds / steps_seconds if 0 < alone_seconds < steps_seconds else 0

    def _contention_seconds(self) -> float:
        """Returns what the transport's threads have taken from the script's.

        The native threads of the script's libraries or of a worker's own DDP look the same, but a
        longer interval would not help against them. Hence the limit.
        """
        if len(self._session.mesh.worker_ranks) > 1:
            return 0
        return min(self._sums.script.contention, self._sums.link.work_seconds)

    def is_complete(self, interval: int) -> bool:
        return (
            time.perf_counter() - self._begin >= _SHORTEST_SECONDS
            and self._sums.steps >= max(_FEWEST_STEPS, interval)
            and self._sums.step_times.trained_steps >= _FEWEST_TRAINED_STEPS
            and self._sums.turns >= _FEWEST_TURNS
        )

    def times(
        self, schedule: AutoSchedule, may_idle: bool, total_steps: float, most_overlap_ms: float
    ) -> WorkerTimes:
        """Returns the window's means."""
        choice = schedule.regular
        turns = choice.turns(self._session.facts.fragments)
        intervals = self._sums.turns / turns
        contention_ms = 1e3 * self._contention_seconds()
        step_ms = 1e3 * self._step_seconds - contention_ms / self._sums.step_times.trained_steps
        # A busy machine stretches some turns, which a longer interval would not cure.
        turn_ends = itertools.pairwise(self._sums.work_at_turns)
        work_ms = 1e3 * statistics.median(later - earlier for earlier, later in turn_ends)
        work_ms += contention_ms / self._sums.turns
        if self._session.membership.agent:
            turn_ms = self._measured_turn_ms(schedule.latency_ms)
        else:
            # This lies toward the first measurement, so that a recovery is found by trying.
            transfer_ms = max(schedule.first_transfer_ms, schedule.transfer_ms / 2)
            guess_ms = schedule.latency_ms + transfer_ms / turns
            hiding_ms = min(choice.delay * step_ms, most_overlap_ms)
            turn_ms = self._inferred_turn_ms(hiding_ms, guess_ms)
        latency_ms = min(schedule.latency_ms, turn_ms)
        has_late_correction = choice.delay < choice.every_steps
        return WorkerTimes(
            step_ms=step_ms,
            shortest_step_ms=step_ms,
            compression_ms=compression_ms_of(turns * max(0, work_ms), has_late_correction),
            latency_ms=latency_ms,
            exchange_ms=latency_ms + turns * (turn_ms - latency_ms),
            exchange_mb=self._sums.link.bytes_sent / 1e6 / intervals,
            may_idle=float(may_idle and not self._sums.step_times.is_limited_by_data()),
            total_steps=total_steps,
        )

    def _mean_turn_ms(self) -> tuple[float, float]:
        """Returns an exchange's time since this site began it, and since it knew that all had."""
        pairs = zip(self._exchange_seconds(), self._earlier_exchanges, strict=True)
        count, since_begin, since_arrivals = (now - earlier for now, earlier in pairs)
        to_mean_ms = 1e3 / max(count, 1)
        return to_mean_ms * since_begin, to_mean_ms * since_arrivals

    def _measured_turn_ms(self, round_trip_ms: float) -> float:
        """Counts from when the last site has begun, which takes half a round trip to hear."""
        since_begin, since_arrivals = self._mean_turn_ms()
        return min(since_begin, since_arrivals + round_trip_ms / 2)

    def lead_ms(self, schedule: AutoSchedule) -> float:
        """Returns by how much this site seems to begin its turns before the last one."""
        since_begin, _ = self._mean_turn_ms()
        return since_begin - self._measured_turn_ms(schedule.latency_ms)

    def _inferred_turn_ms(self, hiding_ms: float, guess_ms: float) -> float:
        """Needs a guess for a hidden exchange, whose end torch.distributed does not report."""
        waiting_ms = 1e3 * self._sums.link.waiting_seconds / self._sums.turns
        if waiting_ms > _NOTABLE_WAIT * hiding_ms:
            return hiding_ms + waiting_ms
        return min(hiding_ms, guess_ms)


def _record_if_alive(reference: "weakref.ref[TimingWindow]", step: _Step, sums: _Sums) -> None:
    if (window := reference()) is not None:
        window.record(step, sums)
