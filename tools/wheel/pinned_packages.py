"""Installs a list of packages once, in ~/.cache/starling-pypi. Those of the tests take 6 GB.

./bazelw run //tools/wheel:pinned_packages [-- REQUIREMENTS]
"""

import hashlib
import os
import subprocess
import sys
from pathlib import Path

from environment import made_once, run

_OF_TESTS = Path(__file__).resolve().parents[2] / "python/release_tests/requirements.txt"
# A third of the packages' code. Python compiles such a file when a test does import it.
_UNUSED = r"/tests/|/transformers/models/(?!auto/)\w+/"


def folder(pins: Path = _OF_TESTS) -> Path:
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "starling-pypi")
    return cache / hashlib.sha256(pins.read_bytes()).hexdigest()[:12]


def installed(pins: Path = _OF_TESTS) -> Path:
    """Returns a virtual environment with the packages. It waits for a process that makes it."""

    def make(venv: Path) -> None:
        run(sys.executable, "-m", "venv", venv)
        run(venv / "bin/pip", "install", "--quiet", "--no-cache-dir", "--no-compile", "-r", pins)
        # Some packages hold sources for other versions of Python, so this may fail.
        subprocess.call([sys.executable, "-m", "compileall", "-qq", "-x", _UNUSED, venv / "lib"])

    return made_once(folder(pins), make)


if __name__ == "__main__":
    installed(*map(Path, sys.argv[1:]))
