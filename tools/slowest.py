"""Prints the test targets that took longest in .ci/run.   slowest.py BUILD_EVENTS.json..."""

import collections
import json
import sys
from pathlib import Path

_SHOWN = 20


def seconds_by_target(events: str) -> dict[str, float]:
    """Returns how long each test ran, over all its shards. A cached result took no time."""
    seconds: dict[str, float] = collections.defaultdict(float)
    for line in events.splitlines():
        try:
            event = json.loads(line)
        except ValueError:
            continue  # Bazel was stopped while it wrote.
        result = event.get("testResult", {})
        execution = result.get("executionInfo", {})
        cached = result.get("cachedLocally") or execution.get("cachedRemotely")
        if "testAttemptDurationMillis" in result and not cached:
            label = event["id"]["testResult"]["label"]
            seconds[label] += int(result["testAttemptDurationMillis"]) / 1000
    return seconds


def table(events_by_part: dict[str, str]) -> list[str]:
    rows = [
        (seconds, label, part)
        for part, events in events_by_part.items()
        for label, seconds in seconds_by_target(events).items()
    ]
    return [
        f"{seconds:6.1f} s  {label} ({part})"
        for seconds, label, part in sorted(rows, reverse=True)[:_SHOWN]
    ]


if __name__ == "__main__":
    files = [path for path in map(Path, sys.argv[1:]) if path.exists()]
    print("\n".join(table({path.stem: path.read_text(errors="replace") for path in files})))
