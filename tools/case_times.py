"""Runs a Python test so that unittest logs the processor time of each case.

    case_times.py SCRIPT [ARGUMENT...]

tools/slowest.py reads these lines.
"""

import os
import runpy
import sys
import unittest
from pathlib import Path
from typing import Any

_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def _ticks(process: Path) -> int:
    """Includes the children that still run, such as the servers of tools/warm_start."""
    try:
        # After the name come the fields from the third on. The times are the 14th to 17th.
        fields = (process / "stat").read_bytes().rpartition(b")")[2].split()
        children = [file.read_text() for file in process.glob("task/*/children")]
    except OSError:  # It has ended.
        return 0
    own = sum(map(int, fields[11:15]))
    return own + sum(_ticks(process.parent / child) for child in " ".join(children).split())


def _processor_seconds() -> float:
    return _ticks(Path("/proc/self")) / _TICKS_PER_SECOND


class TimedResult(unittest.TextTestResult):
    """Counts from the end of the previous case, so the first of a class includes setUpClass."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._lines: list[str] = []
        self._counted = _processor_seconds()

    def stopTest(self, test: unittest.TestCase) -> None:
        super().stopTest(test)
        now = _processor_seconds()
        name = test.id().removeprefix("__main__.")
        self._lines.append(f"processor seconds of {name}: {max(0, now - self._counted):.2f}")
        self._counted = now

    def stopTestRun(self) -> None:
        super().stopTestRun()
        print("", *self._lines, sep="\n", file=sys.stderr)


def main(script: str, *arguments: str) -> None:
    unittest.TextTestRunner.resultclass = TimedResult
    sys.argv = [script, *arguments]
    if not os.environ.get("PYTHONSAFEPATH"):
        sys.path[0] = os.path.dirname(os.path.realpath(script))
    runpy.run_path(script, run_name="__main__")


if __name__ == "__main__":
    main(*sys.argv[1:])
