"""Gives a script the modules of third_party/debian-packages-docs.txt."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent  # the source tree, also under Bazel
PYTHON = "/usr/bin/python3"


def use_docs_packages() -> None:
    """Installs the missing packages, and restarts the script in Debian's Python.

    `bazel run` takes the first Python of PATH, and conda's or pyenv's does not see these packages.
    A failed installation explains itself and is not fatal, because some flags need no package.
    """
    if sys.executable != PYTHON and Path("/etc/debian_version").exists():
        os.execv(PYTHON, [PYTHON, *sys.argv])
    subprocess.run(
        [ROOT / "third_party/install-packages", ROOT / "third_party/debian-packages-docs.txt"],
        check=False,
    )
