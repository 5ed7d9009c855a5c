"""Runs python/release_tests as users run the library: from a wheel, on PyPI's torch.

    ./bazelw run //tools/wheel:current_torch [-- NAME_test.py...]

The base knows no torch, so the libraries of this build serve.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pinned_packages
from debian_wheel import DebianWheel
from environment import clean_variables, run

_TESTS = Path(os.environ["BUILD_WORKSPACE_DIRECTORY"], "python/release_tests")
_ALL = sorted([*_TESTS.glob("*_test.py"), _TESTS / "cluster_guide.py"])
_RUNNER = Path(os.environ["BUILD_WORKSPACE_DIRECTORY"], "tools/wheel/forked_tests.py")


def _packages_of(venv: Path) -> Path:
    return next(venv.glob("lib/*/site-packages"))


def _install(scratch: Path) -> Path:
    """Returns the Python of a new environment with the wheel, which sees the pinned packages."""
    venv = scratch / "venv"
    run(sys.executable, "-m", "venv", "--without-pip", venv)
    pinned = pinned_packages.installed(_TESTS / "requirements.txt")
    (_packages_of(venv) / "pinned.pth").write_text(str(_packages_of(pinned)))
    wheel = DebianWheel(scratch).archive(scratch)
    run(venv / "bin/python", "-m", "pip", "install", "--quiet", "--no-index", wheel)
    return venv / "bin/python"


def main(names: list[str]) -> int:
    tests = [_TESTS / name for name in names] or _ALL
    with tempfile.TemporaryDirectory() as scratch:
        python = _install(Path(scratch))
        # Starling would look for relative paths where `bazel run` was called.
        variables = {k: v for k, v in clean_variables().items() if k != "BUILD_WORKING_DIRECTORY"}
        on_referee = [test for test in tests if "\nimport gpus" in test.read_text()]
        others = [test for test in tests if test not in on_referee]
        codes = [
            subprocess.call([python, "-B", _RUNNER, *flags, *some], cwd=scratch, env=variables)
            for flags, some in [(["--referee"], on_referee), ([], others)]
            if some
        ]
        return 1 if any(codes) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
