"""Checks the change of method="auto" from exact all-reduce to its recipe, within this job."""

import contextlib
from typing import NamedTuple

import torch
import torch.distributed as dist
from torch import nn

from starling._cli.doctor._loopback import TIMEOUT_SECONDS, with_variable
from starling._cli.doctor._small_training import (
    TOLERANCE,
    mlp,
    relative_difference,
    training_loop,
    weights_of,
)
from starling._cli.doctor._verdict import FAILED, OK, Verdict, count_unequal
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._stored import _histories

_EXACT_STEPS = 4
_LOCAL_STEPS = 10
_ROWS = 32
# A fast link would never make auto change, so the check replays the history of a run that did.
_HISTORY = {
    "choice": [
        {
            "at_step": 0,
            "recipe": "methods/allreduce",
            "every_steps": 1,
            "delay": 0,
            "trained_steps": [],
        },
        {
            "at_step": _EXACT_STEPS,
            "recipe": "methods/slow_link",
            "group": "node",
            "every_steps": 4,
            "delay": 1,
            "trained_steps": [],
        },
    ],
}


class _ChangingRun(NamedTuple):
    """One process's weights in the course of a run, and what it ends as."""

    before_change: torch.Tensor
    final: torch.Tensor
    outer_model: torch.Tensor
    has_local_steps: bool
    workers: int


def _model(device: torch.device, dtype: torch.dtype) -> nn.Module:
    return mlp(24, 3, dtype).to(device)


def _train_with_ddp(device: torch.device) -> torch.Tensor:
    module = _model(device, torch.float32)
    model = nn.parallel.DistributedDataParallel(module, gradient_as_bucket_view=True)
    training_loop(model, torch.optim.AdamW(model.parameters()), _ROWS)(_EXACT_STEPS)
    return weights_of(model)


def _train_with_auto(device: torch.device, dtype: torch.dtype, offload: bool) -> _ChangingRun:
    settings = {"faults": _histories.marked(_HISTORY), "mixing.timeout_seconds": TIMEOUT_SECONDS}
    model = DataParallel(
        _model(device, dtype), method="auto", set=settings, offload=offload, closing_report=False
    )
    with contextlib.closing(model):
        train = training_loop(model, torch.optim.AdamW(model.parameters()), _ROWS)
        train(_EXACT_STEPS)
        before_change = weights_of(model)
        train(_LOCAL_STEPS)
        with model.averaged(exact=False):
            outer_model = weights_of(model)
        handle = TrainingHandle(model)
        in_worker = handle.gradient_group()
        workers = dist.get_world_size() // (1 if in_worker is None else in_worker.size())
        final = weights_of(model)
        return _ChangingRun(before_change, final, outer_model, handle.has_local_steps, workers)


def _difference_from_host(device: torch.device) -> float:
    """Compares the two places of the outer step in float64, where rounding flips no sign."""
    on_gpu = _train_with_auto(device, torch.float64, offload=False)
    on_host = _train_with_auto(device, torch.float64, offload=True)
    start = on_host.before_change
    return relative_difference(on_gpu.final - start, on_host.final - start)


def _of_first_process(weights: torch.Tensor) -> torch.Tensor:
    values = [weights]
    dist.broadcast_object_list(values)
    return values[0]


def _as_several_nodes() -> contextlib.AbstractContextManager[None]:
    """Makes one machine count as two nodes, or with an odd number of GPUs as one for each."""
    processes = dist.get_world_size()
    return with_variable("LOCAL_WORLD_SIZE", str(1 if processes % 2 else processes // 2))


def check_change(device: torch.device, is_on_one_machine: bool) -> Verdict:
    """All processes call it."""
    of_ddp = _train_with_ddp(device)
    with _as_several_nodes() if is_on_one_machine else contextlib.nullcontext():
        run = _train_with_auto(device, torch.float32, offload=False)
        difference = _difference_from_host(device)
    first_outer_model = _of_first_process(run.outer_model)
    if count := count_unequal(run.before_change, of_ddp):
        return Verdict(
            FAILED, f"all-reduce differs from DDP in {count:,} of {len(of_ddp):,} values"
        )
    if not run.has_local_steps:
        return Verdict(FAILED, "it has stayed with all-reduce")
    if count := count_unequal(run.outer_model, first_outer_model):
        return Verdict(FAILED, f"the workers' outer models differ in {count:,} values")
    workers = "1 worker" if run.workers == 1 else f"{run.workers} workers"
    status = OK if difference <= TOLERANCE else FAILED
    return Verdict(status, f"DDP's bits, then {difference:.1e} from the host with {workers}")
