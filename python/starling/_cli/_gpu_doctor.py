"""Checks every method and the paths of method="auto" on this GPU, times it, or predicts a job."""

import argparse
import contextlib
import functools
import json
import os
import sys
import traceback
import warnings
from pathlib import Path

import torch
import torch.distributed as dist

from starling import _engine
from starling._base._errors import Error
from starling._base.gpu import _kernel_checks
from starling._cli import _sync_estimate
from starling._cli.doctor import _auto_checks, _report
from starling._cli.doctor._kernel_speed import time_kernels
from starling._cli.doctor._loopback import Loopback
from starling._cli.doctor._method_checks import check_methods
from starling._cli.doctor._report import Log, Report
from starling._cli.doctor._step_speed import time_steps
from starling._cli.doctor._sync_timing import time_synchronization
from starling._loop._prediction import PlannedJob, predict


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


def _method_recipes() -> list[str]:
    return [name for name in _engine.recipes() if name.startswith("methods/")]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="starling doctor --gpu", description=__doc__)
    parser.add_argument("--gpu", nargs="?", help=argparse.SUPPRESS)
    parser.add_argument("--out", type=Path, default="starling-gpu-report.json", help="the report")
    parser.add_argument("--method", action="append", help="a recipe to try, in place of all")
    parser.add_argument(
        "--check",
        action="append",
        choices=_auto_checks.NAMES,
        metavar="CHECK",
        help=f'a check of method="auto" to run, in place of all: {", ".join(_auto_checks.NAMES)}',
    )
    parser.add_argument("--speed", action="store_true", help="time the kernels and whole steps")
    _sync_estimate.add_flags(parser)
    return parser


def _check(report: Report, options: argparse.Namespace, device: torch.device, log: Log) -> None:
    machine = report["machine"]
    log(f"{machine['processes']} x {machine['gpu']}, torch {machine['torch']}")
    report["kernels"] = _kernel_checks.problem_of(device)
    if report["kernels"]:  # Most of what follows would only be refused.
        return
    if options.speed:
        report["speeds"] = time_kernels(device) | dict(time_steps(device))
    runs_all = not (options.speed or options.method or options.check)
    if runs_all or options.method:
        check_methods(report, options.method or _method_recipes(), device, log)
    if runs_all or options.check:
        _auto_checks.check_auto(report, options.check or _auto_checks.NAMES, device, log)


def _predict(report: Report, planned: PlannedJob, device: torch.device, log: Log) -> None:
    report["planned_job"] = dict(zip(PlannedJob.__annotations__, planned, strict=True))
    with contextlib.closing(Loopback()) as loopback:
        time_on_gpu = functools.partial(time_synchronization, loopback, device)
        report["predictions"] = predict(planned, time_on_gpu, log)


def _has_passed(report: Report) -> bool:
    if "predictions" in report:
        return bool(report["predictions"])
    if "speeds" in report and not {"methods", "checks"} & report.keys():
        return True
    results = [*report.get("methods", {}).values(), *report.get("checks", {}).values()]
    statuses = {result["status"] for result in results}
    return "ok" in statuses and statuses <= {"ok", "skipped"}


def _init_process_group(device: torch.device, is_single_process: bool) -> None:
    backend = dist.Backend.default_device_backend_map[device.type]
    if is_single_process:
        dist.init_process_group(backend, store=dist.HashStore(), rank=0, world_size=1)
    else:
        dist.init_process_group(backend)


def main(arguments: list[str]) -> int:
    parser = _parser()
    options = parser.parse_args(arguments)
    predicts = _sync_estimate.is_requested(parser, options)
    if unknown := set(options.method or ()) - set(_method_recipes()):
        parser.error(f"{min(unknown)} is no method recipe, such as methods/diloco")
    if predicts and (options.check or options.speed):
        parser.error("a prediction takes the place of the checks, so leave out --check and --speed")
    device = _device()
    is_rank0 = int(os.environ.get("RANK", 0)) == 0
    report: Report = {"passed": False}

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
    if options.speed and int(os.environ.get("WORLD_SIZE", 1)) > 1:
        parser.error("--speed times one GPU, so start it without torchrun")
    try:
        _init_process_group(device, is_single_process)
        report["machine"] = _report.describe_machine(device)
        if predicts:
            _predict(report, _sync_estimate.planned_job(options), device, log)
        else:
            _check(report, options, device, log)
    except Exception as error:  # The processes may be out of step, so the rest cannot be tried.
        report["error"] = traceback.format_exc()
        report["error_location"] = _report.locate_error(error)
        print(report["error"], file=sys.stderr)
    else:
        report["passed"] = _has_passed(report)
        dist.destroy_process_group()
    if not (predicts and report["passed"]):
        log(f"\n{'Passed' if report['passed'] else 'FAILED'}. {options.out} has the details.")
    if is_single_process and not (predicts or options.speed):
        log("One process exchanges nothing between GPUs. With several GPUs, run")
        log("  torchrun --nproc_per_node=gpu -m starling doctor --gpu")
    report["summary"] = _report.short_text(report)
    log(f"\n{report['summary']}")
    return 0 if report["passed"] else 1
