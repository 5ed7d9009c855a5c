"""Runs python/release_tests as users run the library: from a wheel, on PyPI's packages.

The base knows no torch, so the libraries of this build serve.
"""

import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from debian_wheel import DebianWheel
from environment import clean_variables, run

FOLDER = Path("python/release_tests")
_TOOLS = Path(__file__).resolve().parents[1]
_RUNNER = [_TOOLS / "case_times.py", _TOOLS / "wheel/forked_tests.py"]
# With these, Starling would look for relative paths where Bazel was called, and Python would not
# find the modules beside a script.
_BAZEL_VARIABLES = ("BUILD_WORKING_DIRECTORY", "PYTHONSAFEPATH", "TEST_TIMEOUT")


def all_files(tree: Path) -> list[str]:
    return sorted(["cluster_guide.py", *(test.name for test in (tree / FOLDER).glob("*_test.py"))])


def _packages_of(venv: Path) -> Path:
    return next(venv.glob("lib/*/site-packages"))


def _install(scratch: Path, pinned: Path) -> Path:
    """Returns the Python of a new environment with the wheel, which sees the pinned packages."""
    venv = scratch / "venv"
    run(sys.executable, "-m", "venv", "--without-pip", venv)
    (_packages_of(venv) / "pinned.pth").write_text(str(_packages_of(pinned)))
    wheel = DebianWheel(scratch).archive(scratch)
    run(venv / "bin/python", "-m", "pip", "install", "--quiet", "--no-index", wheel)
    return venv / "bin/python"


def run_files(tree: Path, names: list[str], pinned: Path, flags: Sequence[str] = ()) -> bool:
    """Says whether the tests have passed. The working directory must be that of the runfiles.

    Args:
        tree: The source tree that has the tests.
        names: Of files in its python/release_tests.
        pinned: The virtual environment with PyPI's packages.
        flags: For forked_tests.py.
    """
    tests = [tree / FOLDER / name for name in names]
    on_referee = [test for test in tests if "\nimport gpus" in test.read_text()]
    on_cpus = [test for test in tests if test not in on_referee]
    variables = clean_variables()
    for name in _BAZEL_VARIABLES:
        variables.pop(name, None)
    with tempfile.TemporaryDirectory() as scratch:
        python = _install(Path(scratch), pinned)
        codes = [
            subprocess.call(
                [python, "-B", *_RUNNER, *flags, *more, *files], cwd=scratch, env=variables
            )
            for more, files in [([f"--referee={tree}/tools/referee"], on_referee), ([], on_cpus)]
            if files
        ]
    return not any(codes)
