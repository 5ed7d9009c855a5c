"""Measures the steps and the exchanges from which method="auto" chooses."""

import contextlib
import statistics
import time
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._gpu import _device
from starling._loop.engine._session import Session


class WorkerTimes(NamedTuple):
    """One worker's measurements."""

    step_ms: float  # the median, or 0 if it has timed no step
    shortest_step_ms: float
    compression_ms: float
    latency_ms: float
    exchange_ms: float
    may_idle: float  # 1 or 0
    total_steps: float  # 0 if the run's length is unknown
    exchange_mb: float


class _Probe(NamedTuple):
    """The times of one exchange that the workers have begun together and waited for."""

    latency_ms: float
    work_ms: float  # the optimizer's update, encoding and decoding
    exchange_ms: float
    exchange_mb: float


class StepTimer:
    """Times one process's steps and exchanges. It changes no result."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._last_end: float | None = None
        self._passes_ms: list[float] = []
        self._updates_ms: list[float] = []
        self._probes: list[_Probe] = []
        self._turns = 1

    def _now_ms(self) -> float:
        # Only the script's stream, because an exchange may be in flight on another.
        stream = _device.stream(self._session.parameters.device)
        if stream is not None:
            self._session.synchronize()
            stream.synchronize()
        return 1e3 * time.perf_counter()

    @contextlib.contextmanager
    def end_of_step(self, has_trained: bool, probes: bool) -> Iterator[None]:
        """Encloses the update and the mixing. All members give the same `probes`."""
        begin = self._now_ms()
        if has_trained and self._last_end is not None:
            self._passes_ms.append(begin - self._last_end)
        with self._probe() if probes else contextlib.nullcontext():
            yield
        self._last_end = self._now_ms()
        if has_trained and not self._session.engine.mixes():
            self._updates_ms.append(self._last_end - begin)

    def _barrier(self) -> float:
        self._session.comm.sum(torch.zeros(1, device="cpu"))
        return self._now_ms()

    @contextlib.contextmanager
    def _probe(self) -> Iterator[None]:
        session = self._session
        session.quiesce()
        all_arrived = self._barrier()
        begin = self._barrier()
        earlier_bytes = session.bytes_sent
        yield
        posted = self._now_ms()
        processor_seconds = time.thread_time()
        session.quiesce()
        decoding_ms = 1e3 * (time.thread_time() - processor_seconds)
        exchange_ms = max(0, self._now_ms() - posted - decoding_ms)
        sent_mb = (session.bytes_sent - earlier_bytes) / 1e6
        self._probes.append(
            _Probe(begin - all_arrived, posted - begin + decoding_ms, exchange_ms, sent_mb)
        )

    def gather(self, may_idle: bool, total_steps: float, turns: int) -> dict[int, WorkerTimes]:
        """Returns the times of each member that has not been lost. All members call it.

        Each probe has exchanged the fragments of one of `turns` turns.
        """
        session = self._session
        self._turns = turns
        own = self._of_worker(self._of_process(may_idle, total_steps))
        table = torch.zeros(session.facts.workers, 1 + len(own), dtype=torch.float64, device="cpu")
        table[session.plan.worker] = table.new_tensor([1, *own])
        session.comm.sum(table.view(-1))
        rows = enumerate(table.tolist())
        return {worker: WorkerTimes(*times) for worker, (is_there, *times) in rows if is_there}

    def _of_process(self, may_idle: bool, total_steps: float) -> WorkerTimes:
        # Disturbances only ever lengthen a probe.
        best = _Probe(*map(min, zip(*self._probes, strict=True)))
        update_ms = statistics.median_low(self._updates_ms or [0])
        step_ms = statistics.median_low(self._passes_ms) + update_ms if self._passes_ms else 0
        transfer_ms = max(0, best.exchange_ms - best.latency_ms)
        return WorkerTimes(
            step_ms=step_ms,
            shortest_step_ms=min(self._passes_ms, default=0) + update_ms,
            compression_ms=self._turns * max(0, best.work_ms - update_ms),
            latency_ms=best.latency_ms,
            exchange_ms=best.exchange_ms + (self._turns - 1) * transfer_ms,
            exchange_mb=self._turns * best.exchange_mb,
            may_idle=float(may_idle),
            total_steps=total_steps,
        )

    def _of_worker(self, times: WorkerTimes) -> WorkerTimes:
        """Gives all processes of a worker the same numbers: their bytes, and their mean times."""
        sum_over_shards = self._session.plan.sum_over_shards
        if sum_over_shards is None:
            return times
        totals = WorkerTimes(*map(sum_over_shards.total, times))
        processes = len(self._session.mesh.worker_ranks)
        *means, _ = (total / processes for total in totals)
        return WorkerTimes(*[*means, totals.exchange_mb])
