"""Trains every method on the GPU and on the CPU, and times it beside DDP."""

import argparse
import copy
import importlib.metadata
import json
import os
import platform
import re
import statistics
import sys
import textwrap
import time
import traceback
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
from torch import nn

from starling import _engine
from starling._cli import _sync_estimate
from starling._errors import ConfigError, Error
from starling._gpu import _peaks
from starling._loop._optimizer import Optimizer
from starling._loop._prediction import predict

_STEPS = 6
_EVERY_STEPS = 3
_TIMED_STEPS = 6
# A method agrees if the GPU's weights differ from the CPU's by at most this share of their change.
_TOLERANCE = 1e-3
_TIMEOUT_SECONDS = 120
# The timed model grows until DDP's step takes so long.
_STEP_SECONDS = 0.01
_WIDTHS = (64, 256, 1024, 2048, 4096)
_VARIABLES = (
    "CUDA_VISIBLE_DEVICES",
    "HIP_VISIBLE_DEVICES",
    "LOCAL_WORLD_SIZE",
    "NCCL_",
    "TORCH_NCCL_",
)

# Host memory per parameter of a DiLoCo site on one node, which gpu_site_bytes_test.py checks.
HOST_BYTES = {"training": 28, "evaluating and saving": 34}

_Report = dict[str, Any]


def _device() -> torch.device:
    for kind in "cuda", "xpu":
        module = getattr(torch, kind, None)
        if module is not None and module.is_available():
            local_rank = int(os.environ.get("LOCAL_RANK", 0))
            count = module.device_count()
            if int(os.environ.get("LOCAL_WORLD_SIZE", 1)) > count:
                raise Error(f"each process needs a GPU of its own, and this machine has {count}")
            module.set_device(local_rank)
            return torch.device(kind, local_rank)
    raise Error(f"torch {torch.__version__} finds no GPU; `starling doctor` says more")


def _model(width: int, layers: int, dtype: torch.dtype) -> nn.Module:
    torch.manual_seed(0)
    blocks = [(nn.Linear(width, width), nn.Tanh()) for _ in range(layers)]
    return nn.Sequential(*(layer for block in blocks for layer in block)).to(dtype)


def _training_loop(
    model: nn.Module, optimizer: torch.optim.Optimizer, rows: int
) -> Callable[[int], None]:
    first = next(model.parameters())
    random = torch.Generator().manual_seed(dist.get_rank())
    batch = torch.randn(rows, first.shape[1], generator=random).to(first.device, first.dtype)

    def train(count: int) -> None:
        for _ in range(count):
            optimizer.zero_grad()
            (model(batch) - batch.flip(1).tanh()).square().mean().backward()
            optimizer.step()

    return train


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


def _make_optimizer(
    model: nn.Module, recipe: str, inner: torch.optim.Optimizer | None = None
) -> Optimizer:
    settings = {"mixing.timeout_seconds": _TIMEOUT_SECONDS, **shortened(recipe)}
    return Optimizer(model, recipe, inner, set=settings)


def _weight_change(recipe: str, device: torch.device) -> torch.Tensor:
    """Returns the change of a small model's weights over a few steps.

    It trains in float64, where rounding does not change which entries a compressor chooses.
    """
    model = _model(24, 3, torch.float64)
    start = nn.utils.parameters_to_vector(model.parameters()).detach()
    optimizer = _make_optimizer(model.to(device), recipe)
    try:
        _training_loop(model, optimizer, 32)(_STEPS)
    finally:
        optimizer.close()
    return nn.utils.parameters_to_vector(model.parameters()).detach().cpu() - start


def _max_over_ranks(number: float, device: torch.device) -> float:
    tensor = torch.tensor([number], device=device)
    dist.all_reduce(tensor, dist.ReduceOp.MAX)
    return float(tensor)


def _step_seconds(
    model: nn.Module, optimizer: torch.optim.Optimizer, device: torch.device
) -> float:
    """Returns the time of a step in the slowest process."""
    train = _training_loop(model, optimizer, 256)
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
        model = _model(width, 4, torch.float32).to(device)
        ddp = nn.parallel.DistributedDataParallel(copy.deepcopy(model))
        seconds = _step_seconds(ddp, torch.optim.AdamW(ddp.parameters(), 1e-4), device)
        if seconds >= _STEP_SECONDS:
            break
    return model, seconds


def _time_method(recipe: str, model: nn.Module, device: torch.device) -> _Report:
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


def _machine(device: torch.device) -> _Report:
    try:
        version = importlib.metadata.version("starling-train")
    except importlib.metadata.PackageNotFoundError:
        version = "not installed"
    has_nccl = dist.get_backend() == "nccl"
    return {
        "starling": version,
        "python": platform.python_version(),
        "system": platform.platform(),
        "torch": str(torch.__version__),
        "cuda": torch.version.cuda,
        "hip": torch.version.hip,
        "nccl": ".".join(map(str, torch.cuda.nccl.version())) if has_nccl else None,
        "gpu": getattr(torch, device.type).get_device_name(device),
        "processes": dist.get_world_size(),
        "environment": {k: v for k, v in sorted(os.environ.items()) if k.startswith(_VARIABLES)},
    }


def _table_row(result: _Report, ddp_seconds: float) -> str:
    if "step_seconds" not in result:
        return f"{result['status']:8} {textwrap.shorten(result['reason'], 100)}"
    seconds = result["step_seconds"]
    columns = f"{result['difference']:10.1e} {1e3 * seconds:10.1f} {seconds / ddp_seconds:8.2f}"
    return f"{result['status']:8} {columns}"


def _check_methods(
    report: _Report, recipes: list[str], device: torch.device, log: Callable[[str | None], None]
) -> None:
    """Compares and times each recipe, and fills in `report`.

    `log` prints a line and writes the report, so that the report survives a crash.
    """
    machine = _machine(device)
    report["machine"] = machine
    log(f"{machine['processes']} x {machine['gpu']}, torch {machine['torch']}")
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
        result: _Report = {"status": "running"}
        report["methods"][recipe] = result
        log(None)
        try:
            on_cpu = _weight_change(recipe, torch.device("cpu"))
        except ConfigError as error:  # in all processes alike
            result.update(status="skipped", reason=re.sub(r"^recipe \S+ ", "", str(error)))
        else:
            relative_error = (_weight_change(recipe, device) - on_cpu).norm() / on_cpu.norm()
            difference = _max_over_ranks(float(relative_error.nan_to_num(1, 1)), device)
            result.update(_time_method(recipe, model, device), difference=difference)
            result["status"] = "ok" if difference <= _TOLERANCE else "differs"
        log(f"{recipe:28} {_table_row(result, ddp_seconds)}")


def _has_passed(report: _Report) -> bool:
    if "predictions" in report:
        return bool(report["predictions"])
    statuses = {result["status"] for result in report["methods"].values()}
    return "ok" in statuses and "differs" not in statuses


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="starling doctor --gpu", description=__doc__)
    parser.add_argument("--gpu", nargs="?", help=argparse.SUPPRESS)
    parser.add_argument("--out", type=Path, default="starling-gpu-report.json", help="the report")
    parser.add_argument("--method", action="append", help="a recipe to try, in place of all")
    _sync_estimate.add_flags(parser)
    options = parser.parse_args(arguments)
    predicts = _sync_estimate.is_requested(parser, options)
    recipes = [name for name in _engine.recipes() if name.startswith("methods/")]
    if unknown := set(options.method or ()) - set(recipes):
        parser.error(f"{min(unknown)} is no method recipe, such as methods/diloco")
    device = _device()
    is_rank0 = int(os.environ.get("RANK", 0)) == 0
    report: _Report = {"passed": False}

    def log(line: str | None) -> None:
        if is_rank0:
            options.out.write_text(json.dumps(report, indent=1) + "\n")
        if is_rank0 and line is not None:
            print(line, flush=True)

    log(None)
    # The warnings are about convergence, on a model that is not the user's.
    warnings.simplefilter("ignore")
    is_single_process = "RANK" not in os.environ
    if predicts and not is_single_process:
        parser.error("a prediction needs one process; give the GPUs of a site as --site_gpus")
    try:
        backend = dist.Backend.default_device_backend_map[device.type]
        if is_single_process:
            dist.init_process_group(backend, store=dist.HashStore(), rank=0, world_size=1)
        else:
            dist.init_process_group(backend)
        if predicts:
            report["machine"] = _machine(device)
            report["predictions"] = predict(_sync_estimate.planned_job(options), device, log)
        else:
            _check_methods(report, options.method or recipes, device, log)
    except Exception:  # The processes may be out of step, so the rest cannot be tried.
        report["error"] = traceback.format_exc()
        print(report["error"], file=sys.stderr)
    else:
        report["passed"] = _has_passed(report)
        dist.destroy_process_group()
    if predicts and report["passed"]:
        log(None)
        return 0
    log(f"\n{'Passed' if report['passed'] else 'FAILED'}. Attach {options.out} to a bug report.")
    if is_single_process and not predicts:
        log("One process exchanges nothing. With several GPUs, run")
        log("  torchrun --nproc_per_node=gpu -m starling doctor --gpu")
    return 0 if report["passed"] else 1
