"""Runs python/release_tests as users run the library: from a wheel, on PyPI's torch.

    ./bazelw run //tools/wheel:current_torch [-- NAME_test.py...]

The base knows no torch, so the libraries of this build serve.
"""

import concurrent.futures
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pinned_packages
from debian_wheel import DebianWheel
from environment import clean_variables, run

_TESTS = Path(os.environ["BUILD_WORKSPACE_DIRECTORY"], "python/release_tests")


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
    tests = [_TESTS / name for name in names] or sorted(_TESTS.glob("*_test.py"))
    with tempfile.TemporaryDirectory() as scratch:
        python = _install(Path(scratch))
        # Starling would look for relative paths where `bazel run` was called.
        variables = {k: v for k, v in clean_variables().items() if k != "BUILD_WORKING_DIRECTORY"}

        def run_test(test: Path) -> bool:
            ended = subprocess.run(
                [python, "-B", test, "--verbose"],
                cwd=scratch,
                env=variables,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                check=False,
            )
            print(f"== {test.name}\n{ended.stdout}", end="", flush=True)
            return ended.returncode == 0

        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            return 0 if all(list(pool.map(run_test, tests))) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
