"""Skips tests whose packages of third_party/debian-packages-test.txt are missing.

A whole target names them in BUILD (needs.bzl), and a single case in its file:

    @needs.packages("python3-torch")
    def test_a_model_in_python(self): ...

Modules and programs are looked for rather than Debian's packages, because the locked environment
and many users have them from elsewhere.
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import sys
import unittest
from pathlib import Path
from typing import Any, NamedTuple

LIST = Path(__file__).absolute().parents[2] / "third_party/debian-packages-test.txt"
_CASE_TIMES = Path(__file__).absolute().parents[1] / "case_times.py"


class Package(NamedTuple):
    name: str
    kind: str  # "module" or "program"
    provides: str

    def is_there(self, path: str) -> bool:
        """Says whether this Python finds the module, or `path` or sbin has the program."""
        if self.kind == "program":
            return shutil.which(self.provides, path=path + ":/usr/sbin:/sbin") is not None
        try:
            return importlib.util.find_spec(self.provides) is not None
        except ModuleNotFoundError:  # its parent
            return False


def listed(path: Path = LIST) -> dict[str, Package]:
    found = {}
    for line in path.read_text(encoding="utf-8").splitlines():
        name, _, comment = (part.strip() for part in line.partition("#"))
        if not name:
            continue
        if comment.startswith(("module ", "program ")):
            found[name] = Package(name, *comment.split()[:2])
        elif name.startswith("python3-"):
            found[name] = Package(name, "module", name.removeprefix("python3-"))
        else:
            found[name] = Package(name, "program", name)
    return found


def reason_to_skip(*names: str) -> str:
    """Returns the empty string if all of these packages are there."""
    known, path = listed(), os.environ.get("PATH", os.defpath)
    for name in names:
        if name not in known:
            raise ValueError(f"a test needs {name}; add it to third_party/{LIST.name}")
    missing = [name for name in names if not known[name].is_there(path)]
    return "not installed: " + ", ".join(missing) if missing else ""


def packages(*names: str) -> Any:
    """Returns a decorator for a case or a class of cases that skips without these packages."""
    reason = reason_to_skip(*names)
    return unittest.skipIf(reason, reason)


def main(names: str, script: str, *arguments: str) -> None:
    """Becomes the test `script`, unless one of the comma-separated packages is missing."""
    if reason := reason_to_skip(*filter(None, names.split(","))):
        print(f"SKIPPED: {os.environ.get('TEST_TARGET', script)}: {reason}")
    else:
        command = [sys.executable, str(_CASE_TIMES), os.path.abspath(script), *arguments]
        os.execv(sys.executable, command)


if __name__ == "__main__":
    main(*sys.argv[1:])
