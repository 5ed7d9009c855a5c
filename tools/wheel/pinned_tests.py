"""Runs python/release_tests as users run the library: from a wheel, on PyPI's packages.

The base knows no torch, so the libraries of this build serve.
"""

import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import installed_tests
from debian_wheel import DebianWheel
from environment import clean_variables, run

# With these, Starling would look for relative paths where Bazel was called, and Python would not
# find the modules beside a script.
_BAZEL_VARIABLES = ("BUILD_WORKING_DIRECTORY", "PYTHONSAFEPATH", "TEST_TIMEOUT")


def all_files(tree: Path) -> list[str]:
    return sorted(["cluster_guide.py", *installed_tests.test_files(tree)])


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
    """As that of installed_tests. The working directory must be that of the runfiles.

    `pinned` is the virtual environment with PyPI's packages.
    """
    variables = clean_variables()
    for name in _BAZEL_VARIABLES:
        variables.pop(name, None)
    with tempfile.TemporaryDirectory() as scratch:
        python = _install(Path(scratch), pinned)
        return installed_tests.run_files(python, tree, names, flags, variables)
