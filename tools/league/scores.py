"""The numbers of a table, from the results of its rows."""

import math
import statistics
from collections.abc import Sequence
from typing import Any

from tools.league.definition import Task

Result = dict[str, Any]
STUDENT = {2: 12.706, 3: 4.303, 4: 3.182, 5: 2.776}  # 97.5 % quantiles, by the number of seeds


def values(result: Result, key: str = "result") -> list[float | None]:
    return [seed[key] for seed in result["seeds"]]


def mean(numbers: Sequence[float | None]) -> float | None:
    """Returns None if a seed has diverged, because the mean of the others would flatter."""
    finite = [number for number in numbers if number is not None]
    return statistics.fmean(finite) if len(finite) == len(numbers) else None


def difference(result: Result, other: Result) -> tuple[float, float] | None:
    """Returns the mean of the differences by seed, and its standard error."""
    pairs = [
        None if a is None or b is None else a - b
        for a, b in zip(values(result), values(other), strict=True)
    ]
    centre = mean(pairs)
    if centre is None:
        return None
    return centre, statistics.stdev(d for d in pairs if d is not None) / math.sqrt(len(pairs))


def interval(result: Result, other: Result) -> tuple[float, float] | None:
    """Returns the paired difference, and half the width of its 95 % interval."""
    found = difference(result, other)
    return found and (found[0], STUDENT[len(result["seeds"])] * found[1])


def ranking(task: Task, results: dict[str, Result]) -> list[str]:
    """Returns the best row first. Rows with diverged seeds follow all others."""

    def key(name: str) -> tuple[int, float]:
        finite = [value for value in values(results[name]) if value is not None]
        return -len(finite), task.badness(mean(finite)) if finite else 0

    return sorted(results, key=key)


def targets(task: Task, control: Result) -> dict[str, float | None]:
    """Returns the medians of all-reduce's shorter runs."""
    return {
        name: sorted(reached, key=task.badness)[len(reached) // 2]
        for name, reached in control["targets"].items()
    }


def to_target(task: Task, result: Result, target: float | None, cost: str) -> float:
    """Returns the median cost until a target: "steps", "bytes", or the seconds on a network.

    A seed that misses the target counts as infinite.
    """

    def of(curve: dict[str, Any]) -> float:
        costs = curve.get(cost) or curve.get("seconds") or result.get("seconds", {}).get(cost)
        return next(
            (
                costs[i]
                for i, value in enumerate(curve["values"])
                if value is not None and task.badness(value) <= task.badness(target)
            ),
            math.inf,
        )

    return statistics.median(of(seed["curve"]) for seed in result["seeds"])
