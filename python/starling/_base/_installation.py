"""Locates the native program `starling`, and loads a wheel's copy with this machine's Open MPI.

tools/wheel/contents.py lays the wheel out. In a checkout the program is an executable.
"""

import ctypes
import importlib.machinery
import os
import shutil
import sys
import sysconfig
from pathlib import Path

from starling._base._errors import Error

NATIVE = Path(__file__).parents[1] / "_native"
EXAMPLES = NATIVE / "examples"
_LIBMPI = "libmpi.so.40"  # of Open MPI 3 to 5


def is_installed() -> bool:
    return NATIVE.is_dir()


def script() -> str:
    """Returns the console script, through which the program starts further processes."""
    packages = Path(__file__).parents[2]
    candidates = [packages / "bin/starling"]  # pip install --target
    for record in packages.glob("starling_train-*.dist-info/RECORD"):
        paths = [line.rsplit(",", 2)[0].strip('"') for line in record.read_text().splitlines()]
        candidates += [packages / path for path in paths if path.endswith("bin/starling")]
    for candidate in candidates:
        if os.access(candidate, os.X_OK):
            return os.path.realpath(candidate)
    raise Error(f"the package in {packages} has lost its command `starling`; install it again")


def command() -> list[str]:
    """Returns the command line that starts the program."""
    if is_installed():
        return [sys.executable, script()]
    return [str(Path(__file__).parents[3] / "experiments" / "starling")]


def _load_mpi() -> None:
    """Loads the Open MPI of the first mpirun, else the system's, if there is one.

    Loaded globally, its symbols take precedence over the program's MPI stub, which only fails.
    """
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
    library = candidates[0] if candidates else _LIBMPI
    try:
        ctypes.CDLL(library, ctypes.RTLD_GLOBAL)
    except OSError as error:
        if candidates:
            print(f"starling: running without MPI, which does not load: {error}", file=sys.stderr)


def load_program() -> ctypes.CDLL:
    """Returns the library with the program's `main`, which has loaded no optional part yet."""
    os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), str(NATIVE / "bin")])
    _load_mpi()
    suffix = importlib.machinery.EXTENSION_SUFFIXES[0]
    try:
        ctypes.CDLL(str(NATIVE.parent / f"_engine{suffix}"))
        program = ctypes.CDLL(str(NATIVE / "libstarling_program.so"))
        ctypes.CDLL(str(NATIVE / f"libstarling_python{suffix}"))
    except OSError as error:
        raise ImportError(f"the program does not load: {error}; install Starling again") from error
    return program
