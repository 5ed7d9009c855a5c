"""Prints the time of the slow cases and of each test target in .ci/run, longest last.

    slowest.py NAME.logs...

`tally keep` writes these files, and tools/processor_time.sh and tools/case_times.py the processor
times in them. GoogleTest logs only a case's wall time. A cached result has the time of the run that
made it.
"""

import json
import re
import sys
from pathlib import Path

_TIME = re.compile(r"^processor seconds: ([\d.]+) \+ ([\d.]+)$", re.M)
_PYTHON_CASE = re.compile(r"^processor seconds of (.+): ([\d.]+)$", re.M)
_GTEST_CASE = re.compile(r"\[ +OK \] (\S+) \((\d+) ms\)$", re.M)
_SLOW_CASE_SECONDS = 2


def seconds(log: str) -> float:
    """Returns the user and system time in the logs of all shards of a test."""
    return sum(float(user) + float(system) for user, system in _TIME.findall(log))


def seconds_of_cases(log: str) -> list[tuple[float, str]]:
    in_python = [(float(time), name) for name, time in _PYTHON_CASE.findall(log)]
    in_cxx = [(int(time) / 1000, f"{name}, wall time") for name, time in _GTEST_CASE.findall(log)]
    return in_python + in_cxx


def table(logs_by_part: dict[str, dict[str, str]]) -> list[str]:
    cases = sorted(
        (time, f"{label} {name} ({part})")
        for part, logs in logs_by_part.items()
        for label, log in logs.items()
        for time, name in seconds_of_cases(log)
        if time >= _SLOW_CASE_SECONDS
    )
    rows = sorted(
        (seconds(log), f"{label} ({part})")
        for part, logs in logs_by_part.items()
        for label, log in logs.items()
    )
    totals = [
        (sum(map(seconds, logs.values())), f"all {len(logs)} targets of {part}")
        for part, logs in logs_by_part.items()
    ]
    return [f"{time:7.1f} s  {name}" for time, name in cases + rows + totals]


if __name__ == "__main__":
    files = [path for path in map(Path, sys.argv[1:]) if path.exists()]
    print("\n".join(table({path.stem: json.loads(path.read_text()) for path in files})))
