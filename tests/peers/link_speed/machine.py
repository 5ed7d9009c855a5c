"""Describes the hardware and the software on which the benchmark runs."""

import importlib.metadata
import os
import platform
import re
import subprocess
from pathlib import Path

from tests.peers.link_speed.results import Json

_PACKAGES = ["starling-train", "torch", "torchft", "torchft-nightly", "decent-dp"]


def _processor() -> str:
    name = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return name[1] if name else platform.machine()


def _versions() -> dict[str, str]:
    installed = {package.name: package.version for package in importlib.metadata.distributions()}
    by_name = {name.replace("_", "-"): version for name, version in installed.items()}
    return {name: by_name[name] for name in _PACKAGES if name in by_name}


def _commit() -> str:
    command = ["git", "-C", str(Path(__file__).parent), "rev-parse", "--short", "HEAD"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def describe() -> Json:
    return {
        "processor": _processor(),
        "cores": len(os.sched_getaffinity(0)),
        "load": round(os.getloadavg()[0], 2),
        "linux": ".".join(platform.release().split(".")[:2]),
        "versions": _versions(),
        "commit": _commit(),
    }
