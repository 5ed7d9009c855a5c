"""Finds, builds and loads the optional parts of an installation.

A part is a folder with libstarling_NAME.so and built_for.json (tools/wheel/parts.py). The wheel may
hold one. If it does not, or that one is for another torch, the part is built in the user's cache
from the sources in the wheel.
"""

import argparse
import contextlib
import ctypes
import fcntl
import functools
import importlib
import importlib.util
import json
import os
import re
import runpy
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from starling._base import _installation
from starling._base._errors import Error

_CONTENTS = {
    "torch": "the models on LibTorch, also `python` and `torchscript`",
    "sim": "the backend `sim`",
    "cuda": "GPU kernels and the backend `nccl`",
}
_PERMANENT_FAILURE = 3  # The builder's exit code where another attempt would not help.

_lock = threading.RLock()
_loaded: set[str] = set()
_failures: dict[str, str] = {}


class _TorchInstallation(NamedTuple):
    """The location, version and CUDA version of this environment's torch."""

    folder: Path
    version: str
    cuda: str | None


@functools.cache
def _torch() -> _TorchInstallation | None:
    """Describes this environment's torch without importing it, which takes seconds."""
    spec = importlib.util.find_spec("torch")
    folder = Path(spec.origin).parent if spec and spec.origin else None
    if folder is None or not (folder / "version.py").exists():
        return None
    facts = runpy.run_path(str(folder / "version.py"))
    return _TorchInstallation(folder, facts["__version__"], facts.get("cuda"))


def _torch_for(part: str) -> _TorchInstallation:
    torch = _torch()
    if torch is None:
        raise Error(f"the part {part} needs torch, and {sys.executable} has none; install it")
    if part == "cuda" and torch.cuda is None:
        raise Error(
            f"the part cuda needs CUDA, and torch {torch.version} has none; "
            "`pip install` a torch with CUDA"
        )
    return torch


def _required_versions(part: str) -> dict[str, str]:
    """Returns what the part must be built for."""
    if part == "sim":
        return {}
    python = f"{sys.version_info.major}.{sys.version_info.minor}{sys.abiflags}"
    return {"torch": _torch_for(part).version, "python": python}


def _cache_folder(part: str) -> Path:
    cache = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")).absolute()
    name = "-".join([part, *(key + value for key, value in _required_versions(part).items())])
    return cache / "starling/parts" / (_installation.NATIVE / "sources.id").read_text() / name


def _find(part: str) -> Path | None:
    for folder in [_installation.NATIVE / part, _cache_folder(part)]:
        record = folder / "built_for.json"
        if (
            record.exists()
            and _required_versions(part).items() <= json.loads(record.read_text()).items()
        ):
            return folder
    return None


def _log(text: str) -> None:
    print(f"starling: {text}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def _build_lock(folder: Path) -> Iterator[None]:
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        try:
            fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except (BlockingIOError, PermissionError):
            _log(f"waiting for another process that builds {folder}")
            fcntl.lockf(lock, fcntl.LOCK_EX)
        yield


def _run_builder(part: str, folder: Path) -> None:
    """Builds `folder` atomically. An OSError means that another machine may succeed."""
    _log(f"building the part {part} ({_CONTENTS[part]}), which takes a few minutes, once")
    with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
        sources = Path(scratch, "sources")
        output = Path(scratch, part)
        shutil.unpack_archive(_installation.NATIVE / "sources.tar.gz", sources)
        command = [sys.executable, "-B", str(sources / "tools/wheel/parts.py"), part]
        command += [f"--base={_installation.NATIVE}", f"--out={output}"]
        if part != "sim":
            command.append(f"--torch={_torch_for(part).folder}")
        builder = subprocess.run(
            command,
            env=os.environ | {"PYTHONPATH": str(sources / "third_party/conda")},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        )
        reason = builder.stdout.strip() or f"its builder ended with code {builder.returncode}"
        if builder.returncode == _PERMANENT_FAILURE:
            raise Error(f"the part {part} cannot be built: {reason}")
        if builder.returncode != 0:
            raise OSError(reason)
        shutil.rmtree(folder, ignore_errors=True)
        output.rename(folder)


def _build(part: str) -> Path:
    """Returns the part's folder. Of several processes that need it, one builds it."""
    folder = _cache_folder(part)
    try:
        with _build_lock(folder):
            if _find(part) is None:
                _run_builder(part, folder)
    except OSError as error:
        raise Error(
            f"the part {part} is missing, and could not be built here: {error}\n"
            f"The build writes to {folder.parent}, and needs the network unless pip's downloads "
            "are in the build cache. On a machine that has the network and shares that folder, "
            "such as a login node, run\n"
            f"  {shlex.quote(sys.executable)} -m starling build {part}"
        ) from error
    return folder


def _open(part: str, folder: Path) -> None:
    # Load the dependencies first: the dynamic loader reuses a loaded library of the same name.
    try:
        if part == "torch":
            try:
                ctypes.CDLL(str(_torch_for(part).folder / "lib/libtorch_python.so"))
            except OSError:
                importlib.import_module("torch")  # It knows more places of NVIDIA's libraries.
        for name in json.loads((folder / "built_for.json").read_text())["from_base"]:
            ctypes.CDLL(str(_installation.NATIVE / name))
        ctypes.CDLL(str(folder / f"libstarling_{part}.so"))
    except (ImportError, OSError) as error:
        raise Error(
            f"the part {part} does not load: {error}\n"
            f"`{sys.executable} -m pip check` lists packages that are missing. To have the part "
            f"built again, delete {folder}"
        ) from error


def _has_driver() -> bool:
    try:
        ctypes.CDLL("libcuda.so.1")
    except OSError:
        return False
    return True


def load(part: str, may_build: bool = True) -> None:
    """Loads `part` into the program. An Error says why not, and what to do."""
    with _lock:
        if part in _loaded:
            return
        folder = _find(part)
        if folder is None and not may_build:
            return
        if folder is None and part == "cuda" and not _has_driver():
            raise Error("this machine has no GPU that CUDA can use; `starling doctor` says more")
        if part == "cuda":  # It lets the models compute on the GPU.
            load("torch", may_build)
            if "torch" not in _loaded:
                return
        _open(part, folder or _build(part))
        _loaded.add(part)


def describe(part: str) -> str:
    try:
        folder = _find(part)
    except Error as error:
        return str(error)
    if part in _failures:
        return _failures[part]
    purpose = f" for torch {_required_versions(part)['torch']}" if _required_versions(part) else ""
    if folder is None:
        return f"not built{purpose}; a run that needs it builds it, or `starling build {part}`"
    return f"built{purpose}, in {folder}"


@functools.cache
def _c_text(text: str) -> "ctypes.Array[ctypes.c_char]":
    """Returns a C string that the cache keeps alive, as core/part_loader.h requires."""
    return ctypes.create_string_buffer(os.fsencode(text))


def _load_for_program(name: bytes, may_build: bool) -> int | None:
    part = name.decode()
    try:
        if part not in _failures:  # Each arm of a config would try the build again.
            load(part, may_build)
    except BaseException as error:  # ctypes would print it, and report success.
        _failures[part] = str(error) if isinstance(error, Error) else f"the part {part}: {error!r}"
    return ctypes.addressof(_c_text(_failures[part])) if part in _failures else None


def _describe_for_program(name: bytes) -> int:
    try:
        text = describe(name.decode())
    except Exception as error:  # ctypes would print it, and return no text.
        text = f"damaged: {error!r}"
    return ctypes.addressof(_c_text(text))


_LOAD = ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_char_p, ctypes.c_bool)(_load_for_program)
_DESCRIBE = ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_char_p)(_describe_for_program)


def register_loader(program: ctypes.CDLL) -> None:
    torch = _torch()
    release = re.match(r"\d+\.\d+\.\d+", torch.version) if torch else None
    program.StarlingSetUpParts(_LOAD, _DESCRIBE, release[0].encode() if release else b"")


def main(arguments: list[str]) -> int:
    """Runs `starling build`, and returns the exit code."""
    parser = argparse.ArgumentParser(
        prog="starling build",
        description="Compiles optional parts beforehand, which a run otherwise does on first need.",
        epilog="Parts: "
        + "; ".join(f"{part}, {contents}" for part, contents in _CONTENTS.items())
        + ".",
    )
    parser.add_argument("parts", nargs="+", choices=list(_CONTENTS), metavar="PART")
    requested = parser.parse_args(arguments).parts
    parts = [
        part for part in _CONTENTS if part in requested or (part == "torch" and "cuda" in requested)
    ]
    missing = [part for part in parts if _find(part) is None]  # refuses before anything is built
    for part in missing:
        _build(part)
    _installation.load_program()
    for part in parts:
        load(part)
        print(f"{part}: {describe(part)}")
    return 0
