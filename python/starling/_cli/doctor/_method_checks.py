"""Trains every method on the GPU and on the CPU, and times it beside DDP."""

import copy
import re
import statistics
import textwrap
import time
from typing import Any

import torch
import torch.distributed as dist
from torch import nn

from starling import _engine
from starling._base._errors import ConfigError
from starling._base.gpu import _peaks
from starling._cli.doctor._report import Log, Report
from starling._cli.doctor._small_training import (
    TOLERANCE,
    mlp,
    relative_difference,
    training_loop,
    weights_of,
)
from starling._loop._optimizer import Optimizer

_STEPS = 6
_EVERY_STEPS = 3
_TIMED_STEPS = 6
_TIMEOUT_SECONDS = 120
# The timed model grows until DDP's step takes so long.
_STEP_SECONDS = 0.01
_WIDTHS = (64, 256, 1024, 2048, 4096)

# Host memory per parameter of a DiLoCo site on one node, which gpu_site_bytes_test.py checks.
HOST_BYTES = {"training": 28, "evaluating and saving": 34}


def shortened(recipe: str) -> dict[str, Any]:
    """Returns settings with which a few steps hold every phase of a recipe."""
    text = re.sub("#.*", "", _engine.recipes()[recipe])
    settings = {}
    if re.search(r"every_steps: ([4-9]|\d\d)", text):
        settings["mixing.every_steps"] = _EVERY_STEPS
    if re.search('start_step:|"powersgd"', text):
        settings["algorithm.config.start_step"] = 2
    if "delay:" in text:
        settings["algorithm.config.delay"] = 1
    return settings


def _demonstration_optimizer(recipe: str) -> dict[str, Any]:
    """Returns settings that choose the recipe's optimizer and rate, which no script inherits."""
    pattern = r'^optimizer +{ name: "(\w+)".* lr: ([\d.]+)'
    found = re.search(pattern, _engine.recipes()[recipe], re.MULTILINE)
    return {"optimizer.name": found[1], "optimizer.config.lr": float(found[2])} if found else {}


def _make_optimizer(
    model: nn.Module, recipe: str, inner: torch.optim.Optimizer | None = None
) -> Optimizer:
    settings = {"mixing.timeout_seconds": _TIMEOUT_SECONDS, **shortened(recipe)}
    if inner is None:
        settings.update(_demonstration_optimizer(recipe))
    return Optimizer(model, recipe, inner, set=settings, closing_report=False)


def _weight_change(recipe: str, device: torch.device) -> torch.Tensor:
    """Returns the change of a small model's weights over a few steps.

    It trains in float64, where rounding does not change which entries a compressor chooses.
    """
    model = mlp(24, 3, torch.float64)
    start = weights_of(model)
    optimizer = _make_optimizer(model.to(device), recipe)
    try:
        training_loop(model, optimizer, 32)(_STEPS)
    finally:
        optimizer.close()
    return weights_of(model) - start


def _max_over_ranks(number: float, device: torch.device) -> float:
    tensor = torch.tensor([number], device=device)
    dist.all_reduce(tensor, dist.ReduceOp.MAX)
    return float(tensor)


def _step_seconds(
    model: nn.Module, optimizer: torch.optim.Optimizer, device: torch.device
) -> float:
    """Returns the time of a step in the slowest process."""
    train = training_loop(model, optimizer, 256)
    times = []
    train(_EVERY_STEPS)
    for _ in range(_TIMED_STEPS // _EVERY_STEPS):
        _max_over_ranks(0, device)  # All start together, with nothing left in the stream.
        began = time.perf_counter()
        train(_EVERY_STEPS)
        getattr(torch, device.type).synchronize()
        times.append((time.perf_counter() - began) / _EVERY_STEPS)
    return _max_over_ranks(statistics.mean(times), device)


def _timed_model(device: torch.device) -> tuple[nn.Module, float]:
    for width in _WIDTHS:
        model = mlp(width, 4, torch.float32).to(device)
        ddp = nn.parallel.DistributedDataParallel(copy.deepcopy(model))
        seconds = _step_seconds(ddp, torch.optim.AdamW(ddp.parameters(), 1e-4), device)
        if seconds >= _STEP_SECONDS:
            break
    return model, seconds


def _time_method(recipe: str, model: nn.Module, device: torch.device) -> Report:
    """Times a method with the same optimizer as DDP, unless it needs Starling's."""
    model = copy.deepcopy(model)
    kind = "torch.optim.AdamW"
    try:
        optimizer = _make_optimizer(model, recipe, torch.optim.AdamW(model.parameters(), 1e-4))
    except ConfigError:
        optimizer = _make_optimizer(model, recipe)
        kind = "the recipe's"
    try:
        return {"step_seconds": _step_seconds(model, optimizer, device), "timed_optimizer": kind}
    finally:
        optimizer.close()


def _table_row(result: Report, ddp_seconds: float) -> str:
    if "step_seconds" not in result:
        return f"{result['status']:8} {textwrap.shorten(result['reason'], 100)}"
    seconds = result["step_seconds"]
    columns = f"{result['difference']:10.1e} {1e3 * seconds:10.1f} {seconds / ddp_seconds:8.2f}"
    return f"{result['status']:8} {columns}"


def check_methods(report: Report, recipes: list[str], device: torch.device, log: Log) -> None:
    """Compares and times each recipe, and fills in `report`."""
    log(f"\n{_peaks.table()}\n")
    log("A site with DDP and diloco needs these bytes of host memory per parameter, for all GPUs")
    log("of one node together, with bfloat16 weights.")
    log("".join(f"{phase:28} {size:>8}\n" for phase, size in HOST_BYTES.items()))
    model, ddp_seconds = _timed_model(device)
    size = sum(parameter.numel() for parameter in model.parameters())
    report.update(timed_parameters=size, ddp_step_seconds=ddp_seconds, methods={})
    log(f"DDP takes {1e3 * ddp_seconds:.1f} ms per step of an MLP with {size:,} parameters.")
    log(f"Methods with local steps exchange every {_EVERY_STEPS} steps here.\n")
    log(f"{'method':28} {'result':8} {'from CPU':>10} {'ms / step':>10} {'of DDP':>8}")
    for recipe in recipes:
        result: Report = {"status": "running"}
        report["methods"][recipe] = result
        log(None)
        try:
            on_cpu = _weight_change(recipe, torch.device("cpu"))
        except ConfigError as error:  # in all processes alike
            result.update(status="skipped", reason=re.sub(r"^recipe \S+ ", "", str(error)))
        else:
            on_gpu = _weight_change(recipe, device)
            difference = _max_over_ranks(relative_difference(on_gpu, on_cpu), device)
            result.update(_time_method(recipe, model, device), difference=difference)
            result["status"] = "ok" if difference <= TOLERANCE else "differs"
        log(f"{recipe:28} {_table_row(result, ddp_seconds)}")
