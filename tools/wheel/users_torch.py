"""Finds the torch of the environment that Starling is being installed into.

uv and `python -m build` run the backend in a throwaway environment, and do not name the user's. A
wrong guess costs only time: parts for another torch are built again on first need.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
from pathlib import Path

import pytorch


def python_named_to_uv(process: Path) -> Path | None:
    """Returns what --python of the uv in `process`, a folder of /proc, names, if it is a path."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("-p", "--python", nargs="?", default=os.environ.get("UV_PYTHON"))
    try:
        words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
        request = parser.parse_known_args(words[1:])[0].python
        path = (process / "cwd").resolve() / (request or "")
    except OSError:
        return None
    if not request:
        return None
    found = [path / "bin/python3", path, Path(shutil.which(request) or path)]
    return next((candidate for candidate in found if candidate.is_file()), None)


def find(python: pytorch.Python) -> Path | None:
    """Returns the folder of the package torch. `python` runs the backend."""
    if os.environ.get("LIBTORCH_HOME"):
        return Path(os.environ["LIBTORCH_HOME"])
    is_uv = "UV" in os.environ
    if python.torch or not (is_uv or "build-env" in sys.prefix):
        return python.torch
    named = python_named_to_uv(Path(f"/proc/{os.getppid()}")) if is_uv else None
    # Otherwise the user's Python is the next in PATH.
    folders = [
        Path(entry) for entry in os.get_exec_path() if Path(entry) != python.executable.parent
    ]
    candidates = [named] if named else [folder / "python3" for folder in folders]
    users = next(filter(None, map(pytorch.probe, candidates)), None)
    return users.torch if users and users.version == python.version else None
