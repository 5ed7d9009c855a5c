"""Prints the processor time of each test target in .ci/run, longest last.   slowest.py NAME.logs...

`tally keep` writes these files, and tools/processor_time.sh the times in them. A cached result has
the time of the run that made it.
"""

import json
import re
import sys
from pathlib import Path

_TIME = re.compile(r"^processor seconds: ([\d.]+) \+ ([\d.]+)$", re.M)


def seconds(log: str) -> float:
    """Returns the user and system time in the logs of all shards of a test."""
    return sum(float(user) + float(system) for user, system in _TIME.findall(log))


def table(logs_by_part: dict[str, dict[str, str]]) -> list[str]:
    rows = sorted(
        (seconds(log), f"{label} ({part})")
        for part, logs in logs_by_part.items()
        for label, log in logs.items()
    )
    totals = [
        (sum(map(seconds, logs.values())), f"all {len(logs)} targets of {part}")
        for part, logs in logs_by_part.items()
    ]
    return [f"{time:7.1f} s  {name}" for time, name in rows + totals]


if __name__ == "__main__":
    files = [path for path in map(Path, sys.argv[1:]) if path.exists()]
    print("\n".join(table({path.stem: json.loads(path.read_text()) for path in files})))
