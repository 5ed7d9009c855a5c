"""The doctor's findings, and the short text of them that a user can paste into an issue.

That text is public. It is built from chosen fields, and quotes no error message and no free text
from the environment, because those may name a host, a user or a path.
"""

import importlib.metadata
import os
import platform
import re
import traceback
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist

Report = dict[str, Any]
# It prints a line unless that is None, and writes the report, so that the report survives a crash.
Log = Callable[[str | None], None]

FIRST_LINE = "--- starling doctor --gpu: paste from here ---"
LAST_LINE = "--- to here ---"
_PACKAGE = Path(__file__).parents[2]
_VARIABLES = (
    "CUDA_VISIBLE_DEVICES",
    "HIP_VISIBLE_DEVICES",
    "LOCAL_WORLD_SIZE",
    "NCCL_",
    "TORCH_NCCL_",
)


def describe_machine(device: torch.device) -> Report:
    try:
        version = importlib.metadata.version("starling-train")
    except importlib.metadata.PackageNotFoundError:
        version = "not installed"
    has_nccl = dist.get_backend() == "nccl"
    runtime = getattr(torch, device.type)
    return {
        "starling": version,
        "python": platform.python_version(),
        "system": platform.platform(),
        "torch": str(torch.__version__),
        "cuda": torch.version.cuda,
        "hip": torch.version.hip,
        "nccl": ".".join(map(str, torch.cuda.nccl.version())) if has_nccl else None,
        "gpu": runtime.get_device_name(device),
        "gpu_bytes": runtime.get_device_properties(device).total_memory,
        "allocator": torch.cuda.get_allocator_backend() if device.type == "cuda" else None,
        "processes": dist.get_world_size(),
        "environment": {k: v for k, v in sorted(os.environ.items()) if k.startswith(_VARIABLES)},
    }


def locate_error(error: BaseException) -> str:
    """Returns the error's type, and the innermost line of Starling that it has passed."""
    place = ""
    for frame in traceback.extract_tb(error.__traceback__):
        file = Path(frame.filename)
        if file.is_relative_to(_PACKAGE):
            place = f" in {file.relative_to(_PACKAGE)}:{frame.lineno}"
    return type(error).__name__ + place


def check_line(name: str, result: Mapping[str, str]) -> str:
    return f"{name:23} {result['status']:8} {result['detail']}".rstrip()


def _variable(name: str, value: str) -> str:
    is_number = re.fullmatch(r"-?\d{1,12}(,\d{1,3})*", value)
    return f"{name}={value if is_number else '...'}"


def _machine_lines(machine: Report) -> list[str]:
    versions = ("starling", "python", "torch", "cuda", "hip", "nccl")
    gpus = f"{machine['processes']} x {machine['gpu']}, {machine['gpu_bytes'] / 1e9:.0f} GB"
    allocator = f", allocator {machine['allocator']}" if machine["allocator"] else ""
    lines = [
        ", ".join(f"{name} {machine[name]}" for name in versions if machine[name]),
        f"{gpus}{allocator}, {platform.system()} {platform.machine()}",
    ]
    if variables := machine["environment"]:
        lines.append(" ".join(_variable(*one) for one in variables.items()))
    return lines


def _method_lines(methods: Report) -> list[str]:
    statuses = [result["status"] for result in methods.values()]
    counts = (f"{statuses.count(status)} {status}" for status in dict.fromkeys(statuses))
    lines = [f"methods: {', '.join(counts)}"]
    for recipe, result in methods.items():
        if result["status"] == "differs":
            lines.append(f"{recipe} differs from the CPU by {result['difference']:.1e}")
        elif result["status"] == "running":
            lines.append(f"{recipe} was running")
    return lines


def _prediction_lines(job: Report, predictions: Report) -> list[str]:
    lines = [" ".join(f"--{flag}={value:g}" for flag, value in job.items())]
    for place, figures in predictions.items():
        lines.append(
            f"state {place}: {figures['seconds']:.3f} s and {figures['gpu_bytes'] / 1e9:.2f} GB, "
            f"interval {figures['interval']}, expected speed-up {figures['speedup']:.2f}"
        )
    return lines


def short_text(report: Report) -> str:
    lines = [FIRST_LINE, f"result: {'passed' if report['passed'] else 'FAILED'}"]
    if "machine" in report:
        lines += _machine_lines(report["machine"])
    if report.get("kernels"):
        lines.append(f"kernels: {report['kernels']}")
    lines += [f"{name}: {ratio:.2f}" for name, ratio in report.get("speeds", {}).items()]
    if report.get("methods"):
        lines += _method_lines(report["methods"])
    lines += [check_line(name, result) for name, result in report.get("checks", {}).items()]
    if "planned_job" in report:
        lines += _prediction_lines(report["planned_job"], report.get("predictions", {}))
    if "error_location" in report:
        lines.append(f"error: {report['error_location']}")
    return "\n".join([*lines, LAST_LINE])
