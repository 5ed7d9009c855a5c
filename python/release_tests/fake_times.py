"""Replaces the measurements of method="auto" in this process, so that its choice is known."""

from starling._loop.engine._auto_timing import StepTimer, WorkerTimes

STEP_MS = 100.0


def pretend(exchange_steps: float, slowness: float = 1, compression_steps: float = 0) -> None:
    measure = StepTimer._of_process

    def times(timer: StepTimer, may_idle: bool, total_steps: float) -> WorkerTimes:
        return measure(timer, may_idle, total_steps)._replace(
            step_ms=slowness * STEP_MS,
            shortest_step_ms=slowness * STEP_MS,
            compression_ms=compression_steps * STEP_MS,
            latency_ms=0,
            exchange_ms=exchange_steps * STEP_MS,
        )

    StepTimer._of_process = times  # type: ignore[method-assign, assignment]
