"""Predicts what method="auto" would make of a job, from the time of a synchronization."""

import math
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from starling import _engine
from starling._auto import _report
from starling._auto._choice import Job, LocalSteps, Measurement, compression_ms_of
from starling._method.plan import _auto_request


class PlannedJob(NamedTuple):
    """A job that has not run, as docs/auto.md describes its flags."""

    parameters: float
    step_seconds: float
    mbit: float
    round_trip_ms: float
    sites: int
    site_gpus: int
    steps: int

    @property
    def parameters_per_gpu(self) -> int:
        return math.ceil(self.parameters / self.site_gpus)


class Synchronization(NamedTuple):
    """One GPU's part of the turns of an interval."""

    seconds: float  # with the late correction
    gpu_bytes: int
    message_bytes: float  # for each parameter


# It takes the value of offload=, and returns None if the state does not fit there.
TimeSynchronization = Callable[[PlannedJob, bool], Synchronization | None]


def recipe_fragments() -> int:
    found = re.search(r"fragments: (\d+)", _engine.recipes()[_auto_request.RECIPE])
    assert found is not None
    return int(found[1])


def _as_measured_job(planned: PlannedJob, measured: Synchronization) -> Job:
    sites = planned.sites
    times = Measurement(
        step_ms=sites * [1e3 * planned.step_seconds],
        may_idle=sites * [True],
        node=list(range(sites)),
        latency_ms=planned.round_trip_ms,
        ms_per_mb=8e3 / planned.mbit,
        model_mb=4 * planned.parameters / 1e6,
        run_steps=planned.steps,
    )
    recipe = LocalSteps(
        recipe_fragments(),
        compression_ms=compression_ms_of(1e3 * measured.seconds, has_late_correction=True),
        exchange_mb=(sites - 1) * planned.parameters * measured.message_bytes / 1e6,
    )
    return Job(times, recipe)


def _describe_prediction(
    measured: Synchronization, job: Job, choice: _engine.IntervalChoice
) -> str:
    memory = "It takes no GPU memory."
    if measured.gpu_bytes:
        gigabytes = measured.gpu_bytes / 1e9
        memory = (
            f"It takes {gigabytes:.2f} GB of each GPU, and auto puts it there if "
            f"{2 * gigabytes:.2f} GB are free at the job's peak."
        )
    return (
        f"  A synchronization takes {measured.seconds:.3f} s. {memory}\n"
        f"  The interval is {choice.interval}, and the goodput {choice.goodput:.2f}.\n"
        f"  {' '.join(_report.describe_speedup(job))}"
    )


def predict(
    planned: PlannedJob, time_synchronization: TimeSynchronization, log: Callable[[str], None]
) -> dict[str, Any]:
    """Prints a prediction for each place of the outer state that has room, and returns them."""
    log(f"Each GPU of a site synchronizes {planned.parameters_per_gpu:,} parameters.")
    predictions = {}
    for place, offload in ("on the GPU", False), ("in host memory", True):
        log(f"\nWith the outer state {place}:")
        measured = time_synchronization(planned, offload)
        if measured is None:
            log("  It does not fit beside float32 weights and their gradients.")
            continue
        job = _as_measured_job(planned, measured)
        choice = job.choose()
        log(_describe_prediction(measured, job, choice))
        figures = {name: getattr(choice, name) for name in ("interval", "goodput", "speedup")}
        predictions[place] = figures | {
            "seconds": measured.seconds,
            "gpu_bytes": measured.gpu_bytes,
        }
    log("\nSpeed-ups are estimates, from runs of small models.")
    return predictions
