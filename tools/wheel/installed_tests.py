"""Runs python/release_tests with a Python that has Starling installed.

As a program, it takes its own Python, and runs all cases that a bare system can:

    installed_tests.py [NAME_test.py...]
"""

import os
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

FOLDER = Path("python/release_tests")
_TOOLS = Path(__file__).resolve().parents[1]
_RUNNER = [_TOOLS / "case_times.py", _TOOLS / "wheel/forked_tests.py"]

# The parts frameworks and scripts run these on Debian.
_NEEDS_SSHD = "three_weeks_test.py"
_NEED_NETWORK_NAMESPACE = (
    "guides_test.py:test_the_slow_link_of_the_quickstart",
    "guides_test.py:test_the_slow_link_of_the_sharded_model",
)


def _arithmetic_of_archives() -> dict[str, str]:
    """Returns variables under which torch rounds nearly as on AMD's processors.

    Those have written the archives. MKL's kernels for Intel's let a long replay drift away.
    """
    is_intel = "GenuineIntel" in Path("/proc/cpuinfo").read_text()
    return {"MKL_CBWR": "COMPATIBLE"} if is_intel else {}


def test_files(tree: Path) -> list[str]:
    return sorted(test.name for test in (tree / FOLDER).glob("*_test.py"))


def run_files(
    python: Path, tree: Path, names: list[str], flags: Sequence[str], variables: Mapping[str, str]
) -> bool:
    """Says whether the tests have passed.

    Args:
        python: Of the virtual environment that has Starling.
        tree: The source tree that has the tests.
        names: Of files in its python/release_tests.
        flags: For forked_tests.py.
        variables: The tests' environment.
    """
    tests = [tree / FOLDER / name for name in names]
    on_referee = [test for test in tests if "\nimport gpus" in test.read_text()]
    stored = [test for test in tests if test.name.startswith("stored_") and test not in on_referee]
    others = [test for test in tests if test not in on_referee + stored]
    groups = [
        (on_referee, [f"--referee={tree}/tools/referee"], variables),
        (stored, [], {**variables, **_arithmetic_of_archives()}),
        (others, [], variables),
    ]
    with tempfile.TemporaryDirectory() as scratch:
        codes = [
            subprocess.call([python, "-B", *_RUNNER, *flags, *more, *files], cwd=scratch, env=env)
            for files, more, env in groups
            if files
        ]
    return not any(codes)


def main() -> int:
    tree = _TOOLS.parent
    names = sys.argv[1:] or [name for name in test_files(tree) if name != _NEEDS_SSHD]
    flags = [f"--without={case}" for case in _NEED_NETWORK_NAMESPACE]
    return 0 if run_files(Path(sys.executable), tree, names, flags, os.environ) else 1


if __name__ == "__main__":
    sys.exit(main())
