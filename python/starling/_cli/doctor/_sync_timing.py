"""Times the synchronization of a site on this GPU, for a prediction.

A site alone would have no outer momentum and only its own message, so it gets a partner on the
host. To keep that partner small, the model has only two fragments, each of the planned size.
"""

import contextlib
import functools
import io
import statistics
import time
from collections.abc import Iterator
from typing import NamedTuple

import torch
from torch import nn

from starling._base.gpu import _device
from starling._cli.doctor._loopback import Loopback, steps_without_average
from starling._cli.doctor._partner import Channel
from starling._cli.doctor._site_run import INTERVAL, SETTINGS
from starling._loop._optimizer import Optimizer
from starling._loop._outer_state_handle import OuterStateHandle
from starling._loop._prediction import PlannedJob, Synchronization, recipe_fragments

_WIDTH = 2048
_MOST_ROWS_PER_TENSOR = 4096
_TIMED_FRAGMENTS = 2
_TIMED_INTERVALS = 3
_STEPS = INTERVAL * (1 + _TIMED_INTERVALS)  # In the first interval, auto makes its own probes.
_WEIGHT_AND_GRADIENT_BYTES = 8


class _TimedModel(NamedTuple):
    """What both sites of the timed run agree on."""

    rows: int
    lanes: int

    @classmethod
    def of(cls, planned: PlannedJob) -> "_TimedModel":
        # Several GPUs under DDP have lanes, which one process gets only by asking for two.
        lanes = 2 if planned.site_gpus > 1 else 1
        parameters = planned.parameters_per_gpu * _TIMED_FRAGMENTS / recipe_fragments()
        return cls(max(lanes * _TIMED_FRAGMENTS, round(parameters / _WIDTH)), lanes)

    def build(self, device: torch.device) -> nn.Module:
        firsts = range(0, self.rows, _MOST_ROWS_PER_TENSOR)
        sizes = [min(_MOST_ROWS_PER_TENSOR, self.rows - first) for first in firsts]
        model = nn.ParameterList(torch.randn(size, _WIDTH, device=device) for size in sizes)
        for parameter in model.parameters():
            parameter.grad = torch.randn_like(parameter)
        return model


@contextlib.contextmanager
def _site_optimizer(
    timed: _TimedModel, site: str, device: torch.device, offload: bool | None
) -> Iterator[Optimizer]:
    model = timed.build(device)
    inner = torch.optim.AdamW(model.parameters())  # Its moments give the rows their weights.
    settings = {**SETTINGS, "algorithm.config.fragments": _TIMED_FRAGMENTS}
    optimizer = Optimizer(
        model,
        "auto",
        inner,
        set=settings,
        site=site,
        offload=offload,
        lanes=timed.lanes,
        closing_report=False,
    )
    with contextlib.closing(optimizer):
        yield optimizer


def _train_as_partner(timed: _TimedModel, site: str, channel: Channel) -> None:
    with _site_optimizer(timed, site, torch.device("cpu"), None) as optimizer:
        for step in steps_without_average(optimizer, _STEPS):
            with channel.turn() if step >= INTERVAL else contextlib.nullcontext():
                optimizer.step()


def _time_steps(optimizer: Optimizer, loopback: Loopback, device: torch.device) -> list[float]:
    """The partner makes each step first, so that no time holds a wait for it or its work."""
    seconds = []
    for step in loopback.steps(optimizer, _STEPS):
        if step >= INTERVAL:
            loopback.let_partner_step()
        _device.synchronize(device)
        begin = time.perf_counter()
        optimizer.step()
        _device.synchronize(device)
        seconds.append(time.perf_counter() - begin)
    return seconds[INTERVAL:]


def interval_work(step_seconds: list[float]) -> float:
    """Returns what an interval takes beyond its local steps, from the steps of several."""
    # Disturbances only ever lengthen a step.
    by_phase = sorted(min(step_seconds[phase::INTERVAL]) for phase in range(INTERVAL))
    # Each turn sends in one step, and applies its mean in the next.
    local_steps = INTERVAL - 2 * _TIMED_FRAGMENTS
    local_seconds = statistics.median(by_phase[:local_steps])
    return sum(seconds - local_seconds for seconds in by_phase[local_steps:])


def _free_bytes(device: torch.device) -> int:
    runtime = getattr(torch, device.type)
    runtime.empty_cache()
    free: int = runtime.mem_get_info(device)[0]
    return free


def time_synchronization(
    loopback: Loopback, device: torch.device, planned: PlannedJob, offload: bool
) -> Synchronization | None:
    """Returns None if the GPU has no room for its share of the weights, gradients and state."""
    share = planned.parameters_per_gpu
    room = _free_bytes(device) - _WEIGHT_AND_GRADIENT_BYTES * share
    if room < 0:
        return None
    timed = _TimedModel.of(planned)
    with (
        contextlib.redirect_stderr(io.StringIO()),  # auto prints a choice for the loopback.
        loopback.run(functools.partial(_train_as_partner, timed), timed.lanes) as site,
        _site_optimizer(timed, site, device, offload) as optimizer,
    ):
        seconds = interval_work(_time_steps(optimizer, loopback, device))
        state = OuterStateHandle(optimizer)
        gpu_bytes = 0 if offload else state.gpu_bytes(share)
        facts = state.facts
    loopback.result()
    if gpu_bytes > room:
        return None
    return Synchronization(
        seconds=seconds * recipe_fragments() / _TIMED_FRAGMENTS,
        gpu_bytes=gpu_bytes,
        message_bytes=facts.message_bytes / (timed.rows * _WIDTH),
    )
