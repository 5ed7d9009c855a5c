"""Measures the steps and the exchanges from which method="auto" chooses."""

import contextlib
import math
import statistics
import time
import weakref
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._auto._choice import compression_ms_of
from starling._auto._device_synchronizations import SynchronizationWatch
from starling._auto._reading import ReadingClock, StepTimeSum
from starling._auto._spans import SpanTimer
from starling._auto._window import TimingWindow
from starling._auto._worker_times import WorkerTimes, link_use
from starling._base.gpu import _device
from starling._method.engine._schedule import AutoSchedule
from starling._method.engine._session import Session

_timers: "weakref.WeakSet[StepTimer]" = weakref.WeakSet()


class _Probe(NamedTuple):
    """The times of one exchange that the workers have begun together and waited for."""

    latency_ms: float
    work_ms: float  # the optimizer's update, encoding and decoding
    exchange_ms: float
    exchange_mb: float
    turns: int  # of an interval; each has such an exchange


class _Costs(NamedTuple):
    """What one optimizer's exchanges take in an interval, apart from their latency."""

    compression_ms: float
    transfer_ms: float
    exchange_mb: float


class StepTimer:
    """Times one process's steps and exchanges. It changes no result.

    It probes while the schedule is in a measurement, and otherwise reads its window.
    """

    def __init__(
        self,
        session: Session,
        schedule: AutoSchedule,
        window: TimingWindow,
        synchronizations: SynchronizationWatch,
    ) -> None:
        self._window = window
        self._synchronizations = synchronizations
        self._schedule = schedule
        self._session = session
        self._last_end: float | None = None  # without the time of probes
        self._update_begin = 0.0
        self._passes_ms: list[float] = []
        self._updates_ms: list[float] = []
        self._time_sum = StepTimeSum()
        self._reading = ReadingClock()
        self._probes: list[_Probe] = []
        self._first_steps: weakref.WeakKeyDictionary[StepTimer, int] = weakref.WeakKeyDictionary()
        _timers.add(self)

    def _now_ms(self) -> float:
        # Only the script's stream, because an exchange may be in flight on another.
        stream = _device.stream(self._session.parameters.device)
        if stream is not None:
            self._session.synchronize()
            stream.synchronize()
        return 1e3 * time.perf_counter()

    @contextlib.contextmanager
    def end_of_step(self, has_trained: bool, probed_turns: int) -> Iterator[None]:
        """Encloses the update and the mixing. All members give the same `probed_turns`.

        Unless that is 0, it probes the exchange, which is one of so many in an interval.
        """
        begin = self._now_ms()
        for timer in _timers:
            self._first_steps.setdefault(timer, timer._steps())
        if self._last_end is None:
            self._reading.take()
        else:
            self._add_step(begin - link_use.probing_ms - self._last_end, has_trained)
        with self._probe(probed_turns) if probed_turns else contextlib.nullcontext():
            self._update_begin = 1e3 * time.perf_counter()
            yield
        end = self._now_ms()
        if probed_turns:
            link_use.add_probe(end - begin - self._update_ms())
        self._last_end = end - link_use.probing_ms

    def _add_step(self, ms_before_update: float, has_trained: bool) -> None:
        if has_trained:
            self._passes_ms.append(ms_before_update)
        seconds = (ms_before_update + has_trained * self._update_ms()) / 1e3
        self._time_sum.add(seconds, has_trained, self._reading.take())

    def note_end_of_update(self) -> None:
        """Tells the optimizer's update from the mixing, also where every step mixes."""
        self._updates_ms.append(self._now_ms() - self._update_begin)

    def _steps(self) -> int:
        return self._session.comm.progress.engine_steps if self._probes else 0

    def _barrier(self) -> float:
        self._session.comm.sum(torch.zeros(1, device="cpu"))
        return self._now_ms()

    @contextlib.contextmanager
    def _probe(self, turns: int) -> Iterator[None]:
        session = self._session
        session.await_exchange()
        all_arrived = self._barrier()
        begin = self._barrier()
        earlier_bytes = session.bytes_sent
        yield
        posted = self._now_ms()
        timer = SpanTimer()
        with timer.timing(session):
            session.await_exchange()
        self._now_ms()  # After this, the span has passed.
        receiving = timer.span.times()
        probe = _Probe(
            latency_ms=begin - all_arrived,
            work_ms=posted - begin + 1e3 * receiving.work,
            exchange_ms=1e3 * receiving.waiting,
            exchange_mb=(session.bytes_sent - earlier_bytes) / 1e6,
            turns=turns,
        )
        self._probes.append(probe)

    def gather(self, may_idle: bool, total_steps: float) -> dict[int, WorkerTimes]:
        """Returns the times of each member that has not been lost. All members call it."""
        rows = self._session.gather(self.of_worker(may_idle, total_steps))
        return {worker: WorkerTimes(*times) for worker, times in rows.items()}

    def gather_most_overlap_ms(self) -> float:
        """Returns the least of the members' (SynchronizationWatch). All of them call it."""
        if not self._synchronizations.applies:
            return math.inf
        rows = self._session.gather([self._synchronizations.most_overlap_ms()])
        return min(ms for (ms,) in rows.values())

    def _update_ms(self) -> float:
        return statistics.median_low(self._updates_ms or [0])

    def _best_probe(self) -> _Probe:
        """Disturbances only ever lengthen a probe."""
        turns = self._probes[-1].turns
        alike = (probe for probe in self._probes if probe.turns == turns)
        return _Probe(*map(min, zip(*alike, strict=True)))

    def _costs(self, share: float = 1) -> _Costs:
        best = self._best_probe()
        turns = share * best.turns
        work_ms = turns * max(0, best.work_ms - self._update_ms())
        return _Costs(
            compression_ms=compression_ms_of(work_ms, has_late_correction=best.turns > 1),
            transfer_ms=turns * max(0, best.exchange_ms - best.latency_ms),
            exchange_mb=turns * best.exchange_mb,
        )

    def _costs_of_other_optimizers(self) -> Iterator[_Costs]:
        """Counts those that have stepped during this measurement, by how often they have."""
        own_steps = self._steps() - self._first_steps.get(self, 0)
        for timer in _timers:
            if timer._session is self._session or timer._session.has_ended:
                continue
            if (steps := timer._steps() - self._first_steps.get(timer, 0)) > 0:
                yield timer._costs(min(1, (steps + 1) / max(own_steps, 1)))

    def _of_process(self, may_idle: bool, total_steps: float) -> WorkerTimes:
        if self._schedule.measures_from is None:
            most_overlap_ms = self._synchronizations.most_overlap_ms()
            return self._window.times(self._schedule, may_idle, total_steps, most_overlap_ms)
        best = self._best_probe()
        update_ms = self._update_ms()
        step_ms = statistics.median_low(self._passes_ms) + update_ms if self._passes_ms else 0
        of_each = [self._costs(), *self._costs_of_other_optimizers()]
        costs = _Costs(*map(sum, zip(*of_each, strict=True)))
        return WorkerTimes(
            step_ms=step_ms,
            shortest_step_ms=min(self._passes_ms, default=0) + update_ms,
            compression_ms=costs.compression_ms,
            latency_ms=best.latency_ms,
            exchange_ms=min(best.latency_ms, best.exchange_ms) + costs.transfer_ms,
            exchange_mb=costs.exchange_mb,
            may_idle=float(may_idle and not self._time_sum.is_limited_by_data()),
            total_steps=total_steps,
        )

    def of_worker(self, may_idle: bool, total_steps: float) -> WorkerTimes:
        """Gives all processes of a worker the same numbers: their bytes, and their mean times."""
        times = self._of_process(may_idle, total_steps)
        if self._session.plan.sum_over_shards is None:
            return times
        totals = WorkerTimes(*self._session.sums_in_step(*times))
        processes = len(self._session.mesh.worker_ranks)
        *means, _ = (total / processes for total in totals)
        return WorkerTimes(*[*means, totals.exchange_mb])
