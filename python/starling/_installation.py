"""Loads what a wheel's libraries need and do not bring: torch's libraries, and Open MPI.

tools/wheel/contents.py lays the wheel out. In a checkout there is nothing to do.
"""

import ctypes
import importlib.util
import json
import os
import runpy
import shutil
import sys
import sysconfig
from pathlib import Path
from typing import Any

_PACKAGE = Path(__file__).parent
_NATIVE = _PACKAGE / "_native"
_LIBMPI = "libmpi.so.40"  # of Open MPI 3 to 5


def is_installed() -> bool:
    return _NATIVE.is_dir()


def _built_for() -> dict[str, Any]:
    return json.loads((_NATIVE / "built_for.json").read_text())


def _find_torch() -> tuple[Path | None, str | None]:
    """Returns torch's folder and version without importing it, which takes seconds."""
    spec = importlib.util.find_spec("torch")
    if spec is None or spec.origin is None:
        return None, None
    folder = Path(spec.origin).parent
    if not (folder / "version.py").exists():
        return None, None
    return folder, runpy.run_path(str(folder / "version.py"))["__version__"]


def _source() -> str:
    """Returns what pip takes to build Starling again."""
    for record in _PACKAGE.parent.glob("starling_train-*.dist-info/direct_url.json"):
        origin = json.loads(record.read_text())
        if "vcs_info" in origin:
            return f"git+{origin['url']}@{origin['vcs_info']['commit_id']}"
        if "dir_info" in origin:
            return origin["url"]
    return "git+URL  # of Starling's repository"


def _wrong_torch(found: str | None) -> ImportError:
    wanted = _built_for()["torch"]
    release, _, build = wanted.partition("+")
    has_pip = importlib.util.find_spec("pip") is not None or not shutil.which("uv")
    install = (
        f"{sys.executable} -m pip install" if has_pip else f"uv pip install -p {sys.executable}"
    )
    variant = f"  # its build {build}; pytorch.org names the --index-url" if build else ""
    force = "--force-reinstall " if found and found.partition("+")[0] == release else ""
    message = (
        f"this Starling was built for torch {wanted}, but {sys.executable} has "
        f"{'torch ' + found if found else 'no torch'}. Install that one:\n"
        f"  {install} {force}torch=={release}{variant}"
    )
    if found:
        message += (
            "\nor build Starling for the one that you have:\n"
            f"  {install} --force-reinstall --no-deps --no-cache-dir {_source()}"
        )
    return ImportError(message)


def _load_for_engine() -> None:
    """Loads torch's CUDA runtime, if the engine needs one. Two would disagree about devices."""
    for name in _built_for()["engine_needs"]:
        torch, version = _find_torch()
        beside_torch = list(torch.parent.glob(f"nvidia/*/lib/{name}")) if torch else []
        try:
            ctypes.CDLL(str(beside_torch[0]) if beside_torch else name)
        except OSError as error:
            raise _wrong_torch(version) from error


class EngineFinder:
    """An entry of sys.meta_path that finds nothing, but prepares the import of the engine."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name == "starling._engine":
            _load_for_engine()


def _load_mpi() -> None:
    """Loads the Open MPI of the first mpirun, else the system's, else a stand-in that refuses."""
    scripts = sysconfig.get_path("scripts")
    mpirun = shutil.which("mpirun", path=os.pathsep.join([*os.get_exec_path(), scripts]))
    candidates = []
    if mpirun:
        prefix = Path(mpirun).resolve().parents[1]
        folders = [prefix / folder for folder in ["lib", "lib64", "lib/x86_64-linux-gnu"]]
        candidates = [str(folder / _LIBMPI) for folder in folders if (folder / _LIBMPI).exists()]
        if candidates:
            os.environ["STARLING_MPIRUN"] = mpirun
        if candidates and prefix == Path(sys.prefix).resolve():
            # PyPI's Open MPI aborts in MPI_Init where PMIx cannot map its shared memory.
            os.environ.setdefault("PMIX_MCA_gds", "hash")
    for library in [*candidates, _LIBMPI]:
        try:
            ctypes.CDLL(library, ctypes.RTLD_GLOBAL)  # Its components look for its symbols there.
            return
        except OSError as error:
            if library != _LIBMPI:
                print(
                    f"starling: running without MPI, which does not load: {error}", file=sys.stderr
                )
                break
    ctypes.CDLL(str(_NATIVE / "no_mpi.so"))


def load_program() -> ctypes.CDLL:
    """Returns the library with the program's `main`. An ImportError says what to install."""
    torch, version = _find_torch()
    if torch is None or version != _built_for()["torch"]:
        raise _wrong_torch(version)
    os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), str(_NATIVE / "bin")])
    try:
        # The loader takes a library that is loaded already for every later one of its name.
        try:
            ctypes.CDLL(str(torch / "lib/libtorch_python.so"))
        except OSError:
            importlib.import_module("torch")  # It knows more places of NVIDIA's libraries.
        _load_mpi()
        _load_for_engine()
        ctypes.CDLL(str(_PACKAGE / "_engine.so"))
        return ctypes.CDLL(str(_NATIVE / "libstarling_program.so"))
    except OSError as error:
        raise ImportError(
            f"the program does not load beside the torch in {torch}: {error}\n"
            f"`{sys.executable} -m pip check` lists packages that are missing."
        ) from error
