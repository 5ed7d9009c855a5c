"""Replaces the measurements of method="auto" in this process, so that its choice is known."""

import math

from starling._auto import _window
from starling._auto._choice import TimeShares
from starling._auto._probe import Probe
from starling._auto._timing import StepTimer
from starling._auto._worker_times import WorkerTimes
from starling._base._step_times import StepTimes
from starling._ddp._wait_meter import WaitMeter

STEP_MS = 100.0
_measure = StepTimer._of_process
_take_oldest = WaitMeter.take_oldest


def pretend(exchange_steps: float, slowness: float = 1, compression_steps: float = 0) -> None:
    def times(timer: StepTimer, may_idle: bool, total_steps: float) -> WorkerTimes:
        return _measure(timer, may_idle, total_steps)._replace(
            step_ms=slowness * STEP_MS,
            shortest_step_ms=slowness * STEP_MS,
            compression_ms=compression_steps * STEP_MS,
            may_idle=float(may_idle),
            latency_ms=0,
            exchange_ms=exchange_steps * STEP_MS,
        )

    _window.TimingWindow.lead_ms = lambda *_: 0  # type: ignore[method-assign]
    _window.TimingWindow.waiting_ms = lambda _: 0  # type: ignore[method-assign, assignment]
    _window.TimingWindow.overhead_share = lambda _: 0  # type: ignore[method-assign, assignment]
    StepTimer._of_process = times  # type: ignore[method-assign, assignment]


def pretend_waits(waiting_steps: float, bfloat16_share: float = 0.5) -> None:
    """Lets each all-reduce wait for so many steps, after half a step of overlap."""

    def times(meter: WaitMeter) -> StepTimes:
        wait_ms = waiting_steps * STEP_MS
        made_up = {"period_ms": STEP_MS + wait_ms, "wait_ms": wait_ms, "overlap_ms": STEP_MS / 2}
        return _take_oldest(meter)._replace(**made_up, work_ms=0, overhead_ms=0)

    WaitMeter.take_oldest = times  # type: ignore[method-assign, assignment]
    pretend_probes(TimeShares(bfloat16_share, in_node=0))


def pretend_probes(shares: TimeShares, link_ms: float = math.inf) -> None:
    Probe.time_shares = lambda *_: shares  # type: ignore[method-assign]
    Probe.link_ms = lambda *_: link_ms  # type: ignore[method-assign]


def shorten_windows() -> None:
    """Lets the steps alone decide when the members review their choice."""
    _window._SHORTEST_SECONDS = 0
