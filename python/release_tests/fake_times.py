"""Replaces the measurements of method="auto" in this process, so that its choice is known."""

from starling._auto import _window
from starling._auto._probe import LinkTiming, ProbeResult
from starling._auto._timing import StepTimer
from starling._auto._worker_times import WorkerTimes
from starling._base._step_times import StepTimes
from starling._loop._tuner import AllReduceTuner, TunedJob
from starling._method.plan._regimes import Method

STEP_MS = 100.0
_measure = StepTimer._of_process
_gather_times = AllReduceTuner._gather_times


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


def pretend_waits(waiting_steps: float, node_time_share: float = 0, codec_steps: float = 0) -> None:
    """Lets an exact all-reduce wait for so many steps, and a narrower one for its share of them."""

    def times(tuner: AllReduceTuner, job: TunedJob) -> list[StepTimes]:
        bits = job.current.bits or (16 if job.current.method is Method.BFLOAT16 else 32)
        wait_ms = waiting_steps * STEP_MS * max(bits / 32, node_time_share)
        work_ms = codec_steps * STEP_MS if job.current.bits else 0
        made_up = StepTimes(period_ms=STEP_MS + wait_ms + work_ms, wait_ms=wait_ms, work_ms=work_ms)
        return [
            made_up._replace(number=one.number, reductions=one.reductions)
            for one in _gather_times(tuner, job)
        ]

    AllReduceTuner._gather_times = times  # type: ignore[method-assign, assignment]
    pretend_probes(waiting_steps * STEP_MS, node_time_share)


def pretend_probes(exact_ms: float, node_time_share: float = 0) -> None:
    """Takes what the link needs for an exact all-reduce of the model."""

    def probe(tuner: AllReduceTuner, job: TunedJob) -> ProbeResult:
        model_mb = sum(tuner._describe(job).bucket_bytes) / 1e6
        return ProbeResult(LinkTiming(0, max(exact_ms, 1e-6) / model_mb), node_time_share, 0)

    AllReduceTuner._probe = probe  # type: ignore[method-assign, assignment]


def shorten_windows() -> None:
    """Lets the steps alone decide when the members review their choice."""
    _window._SHORTEST_SECONDS = 0
