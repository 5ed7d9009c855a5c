"""Times a synchronization on this GPU, and predicts what method="auto" would make of a job."""

import math
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import torch
from torch import nn

from starling import _engine
from starling._gpu import _device
from starling._loop._handle import TrainingHandle
from starling._loop._optimizer import Optimizer
from starling._loop.auto import _report
from starling._loop.auto._choice import Job, LocalSteps, Measurement
from starling._loop.engine import _state_placement
from starling._loop.plan import _auto_request

_WIDTH = 2048
_ROWS_PER_TENSOR = 4096
_INTERVAL = 2
_TIMED_INTERVALS = 3


class PlannedJob(NamedTuple):
    """A job that has not run, as docs/auto.md describes its flags."""

    parameters: float
    step_seconds: float
    mbit: float
    round_trip_ms: float
    sites: int
    site_gpus: int
    steps: int


class _Synchronization(NamedTuple):
    """One GPU's part of a synchronization."""

    seconds: float
    gpu_bytes: int
    recipe: LocalSteps
    message_bytes: float  # for each parameter


def _random_matrices(parameters: int, device: torch.device) -> nn.Module:
    rows = max(1, round(parameters / _WIDTH))
    sizes = [min(_ROWS_PER_TENSOR, rows - first) for first in range(0, rows, _ROWS_PER_TENSOR)]
    return nn.ParameterList(torch.randn(size, _WIDTH, device=device) for size in sizes)


def _time_synchronization(parameters: int, device: torch.device, offload: bool) -> _Synchronization:
    """Times one turn for the whole model beside a local step, as the probes of auto do."""
    model = _random_matrices(parameters, device)
    for parameter in model.parameters():
        parameter.grad = torch.randn_like(parameter)
    settings = {"mixing.every_steps": _INTERVAL, "algorithm.config.delay": _INTERVAL}
    inner = torch.optim.SGD(model.parameters(), 1e-3)
    optimizer = Optimizer(model, _auto_request.RECIPE, inner, set=settings, offload=offload)
    try:
        seconds = []
        for _ in range(_INTERVAL * (1 + _TIMED_INTERVALS)):
            _device.synchronize(device)
            begin = time.perf_counter()
            optimizer.step()
            _device.synchronize(device)
            seconds.append(time.perf_counter() - begin)
    finally:
        optimizer.close()
    local, mixing = (min(seconds[_INTERVAL + phase :: _INTERVAL]) for phase in range(_INTERVAL))
    size = _state_placement.StateSize(parameters, item_size=4, is_narrow=True, has_lanes=False)
    gpu_bytes = 0 if offload else size.gpu_bytes()
    facts = TrainingHandle(optimizer).facts
    message_bytes = facts.message_bytes / sum(one.numel() for one in model.parameters())
    recipe = LocalSteps(facts.fragments, facts.revision)
    return _Synchronization(max(0, mixing - local), gpu_bytes, recipe, message_bytes)


def _as_measured_job(planned: PlannedJob, measured: _Synchronization) -> Job:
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
    return Job(times, measured.recipe).with_recipe(
        compression_ms=1e3 * measured.seconds,
        exchange_mb=(sites - 1) * planned.parameters * measured.message_bytes / 1e6,
    )


def _describe_prediction(
    measured: _Synchronization, job: Job, choice: _engine.IntervalChoice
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
    planned: PlannedJob, device: torch.device, log: Callable[[str], None]
) -> dict[str, Any]:
    """Prints a prediction for each place of the outer state that has room, and returns them."""
    share = math.ceil(planned.parameters / planned.site_gpus)
    log(f"Each GPU of a site synchronizes {share:,} parameters.")
    predictions = {}
    for place, offload in ("on the GPU", False), ("in host memory", True):
        log(f"\nWith the outer state {place}:")
        try:
            measured = _time_synchronization(share, device, offload)
        except (torch.OutOfMemoryError, MemoryError):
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
