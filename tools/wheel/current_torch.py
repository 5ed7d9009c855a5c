"""Runs files of python/release_tests from a wheel of this build, on PyPI's torch.

    ./bazelw run //tools/wheel:current_torch [-- NAME_test.py...]

It is also the main of the targets in //python/release_tests, whose results Bazel reuses.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path

import pinned_packages
import pinned_tests
from environment import is_made


def _run_in_workspace(names: list[str]) -> bool:
    tree = Path(os.environ["BUILD_WORKSPACE_DIRECTORY"])
    pinned = pinned_packages.installed()
    return pinned_tests.run_files(tree, names or pinned_tests.all_files(tree), pinned)


def _run_as_bazel_test(names: list[str]) -> bool:
    pinned = pinned_packages.folder()
    if not is_made(pinned):
        sys.exit("PyPI's packages are missing; run: ./bazelw run //tools/wheel:pinned_packages")
    with tempfile.TemporaryDirectory() as scratch:
        # Runfiles are links, through which a test could read files that it has not declared.
        tree = Path(scratch, "tree")
        shutil.copytree(".", tree, ignore=shutil.ignore_patterns("*.so"))
        return pinned_tests.run_files(tree, names, pinned, ["--jobs=1"])


if __name__ == "__main__":
    run = _run_as_bazel_test if "TEST_TARGET" in os.environ else _run_in_workspace
    sys.exit(0 if run(sys.argv[1:]) else 1)
