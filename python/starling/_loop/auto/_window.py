"""Times ordinary steps and exchanges for method="auto", without holding up any of them."""

import collections
import contextlib
import dataclasses
import itertools
import statistics
import time
from collections.abc import Iterator

from starling._gpu import _device
from starling._loop.auto._choice import compression_ms_of
from starling._loop.auto._reading import StepTimeSum
from starling._loop.auto._worker_times import WorkerTimes, link_use
from starling._loop.engine._schedule import AutoSchedule
from starling._loop.engine._session import Session

# A window ends once it has all of these, and a whole interval.
_SHORTEST_SECONDS = 2.0
_FEWEST_STEPS = 8
_FEWEST_TRAINED_STEPS = 4
_FEWEST_TURNS = 2

_MOST_KEPT_TURNS = 256
_NOTABLE_WAIT = 0.1  # as a share of the steps that hide an exchange


class TimingWindow:
    """One process's times since the members have last reviewed their choice.

    A pause is the time of an evaluation or a checkpoint, which is no part of the steps' time.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._last_end: float | None = None
        self._step_seconds = 0.0  # the mean of the latest window that has a step
        self._has_paused = False
        self._had_paused = False  # in the step before
        self._has_evaluated = False
        self._evaluating_steps: collections.deque[float] = collections.deque(maxlen=2)
        self.restart()

    def restart(self) -> None:
        self._begin = time.perf_counter()
        self._earlier_use = dataclasses.replace(link_use)
        self._earlier_exchanges = self._exchange_seconds()
        self._steps = 0
        self._turns = 0
        self._work_at_turns = collections.deque([link_use.work_seconds], maxlen=_MOST_KEPT_TURNS)
        self._time_sum = StepTimeSum()

    def note_pause(self, evaluates: bool) -> None:
        self._has_paused = True
        self._has_evaluated |= evaluates

    def _exchange_seconds(self) -> tuple[int, float, float]:
        agent = self._session.membership.agent
        return agent.exchange_seconds() if agent else (0, 0, 0)

    def _script_seconds(self) -> float:
        """Reads a clock that stands still during mixings, and while a site waits for others."""
        agent = self._session.membership.agent
        waited = agent.waited() if agent else link_use.waiting_seconds
        return time.perf_counter() - waited - link_use.work_seconds

    def _working_seconds(self) -> float:
        agent = self._session.membership.agent
        return time.perf_counter() - agent.waited() if agent else time.thread_time()

    @contextlib.contextmanager
    def mixing(self, has_trained: bool) -> Iterator[None]:
        """Encloses what follows the optimizer's update in each step."""
        session = self._session
        mixes = session.engine.mixes()
        if mixes and (stream := _device.stream(session.parameters.device)) is not None:
            stream.synchronize()  # A turn would wait for the step's kernels anyway.
        if self._last_end is None:
            self.restart()
        else:
            self._add_step(self._script_seconds() - self._last_end, has_trained)
        self._had_paused = self._has_paused
        self._has_paused = False
        self._has_evaluated = False
        begin = time.perf_counter()
        earlier_work = self._working_seconds()
        earlier_bytes = session.bytes_sent
        yield
        work = self._working_seconds() - earlier_work
        waiting = time.perf_counter() - begin - work
        link_use.add_mixing(work, waiting, session.bytes_sent - earlier_bytes)
        if mixes:
            self._turns += 1
            self._work_at_turns.append(link_use.work_seconds)
        self._last_end = self._script_seconds()

    def _add_step(self, seconds: float, has_trained: bool) -> None:
        self._steps += 1
        if self._had_paused or not self._has_paused:  # What happens in every step belongs to it.
            self._time_sum.add(seconds, has_trained)
            if self._time_sum.trained_steps:
                self._step_seconds = self._time_sum.seconds_per_trained_step()
            return
        self._time_sum.skip()
        if self._has_evaluated:
            self._evaluating_steps.append(seconds - has_trained * self._step_seconds)

    def evaluation_ms(self) -> float:
        """Returns the shorter of the last two evaluations, each with its checkpoint."""
        return 1e3 * max(0, min(self._evaluating_steps, default=0))

    def is_complete(self, interval: int) -> bool:
        return (
            time.perf_counter() - self._begin >= _SHORTEST_SECONDS
            and self._steps >= max(_FEWEST_STEPS, interval)
            and self._time_sum.trained_steps >= _FEWEST_TRAINED_STEPS
            and self._turns >= _FEWEST_TURNS
        )

    def times(self, schedule: AutoSchedule, may_idle: bool, total_steps: float) -> WorkerTimes:
        """Returns the window's means."""
        choice = schedule.regular
        turns = choice.turns(self._session.facts.fragments)
        intervals = self._turns / turns
        step_ms = 1e3 * self._step_seconds
        # A busy machine stretches some turns, which a longer interval would not cure.
        work_ms = 1e3 * statistics.median(b - a for a, b in itertools.pairwise(self._work_at_turns))
        if self._session.membership.agent:
            turn_ms = self._measured_turn_ms(schedule.latency_ms)
        else:
            # This lies toward the first measurement, so that a recovery is found by trying.
            transfer_ms = max(schedule.first_transfer_ms, schedule.transfer_ms / 2)
            guess_ms = schedule.latency_ms + transfer_ms / turns
            turn_ms = self._inferred_turn_ms(choice.delay * step_ms, guess_ms)
        latency_ms = min(schedule.latency_ms, turn_ms)
        has_late_correction = choice.delay < choice.every_steps
        return WorkerTimes(
            step_ms=step_ms,
            shortest_step_ms=step_ms,
            compression_ms=compression_ms_of(turns * max(0, work_ms), has_late_correction),
            latency_ms=latency_ms,
            exchange_ms=latency_ms + turns * (turn_ms - latency_ms),
            exchange_mb=(link_use.bytes_sent - self._earlier_use.bytes_sent) / 1e6 / intervals,
            may_idle=float(may_idle and not self._time_sum.is_limited_by_data()),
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
        waited = link_use.waiting_seconds - self._earlier_use.waiting_seconds
        waiting_ms = 1e3 * waited / self._turns
        if waiting_ms > _NOTABLE_WAIT * hiding_ms:
            return hiding_ms + waiting_ms
        return min(hiding_ms, guess_ms)
