"""Judges a claim by its criterion and its control, from paired per-seed numbers."""

import dataclasses
import math
import statistics
from collections.abc import Mapping, Sequence

MIN_SEEDS = 3

# A metric by arm, in the order of the seeds. None stands for a diverged run.
Numbers = Mapping[str, Sequence[float | None]]


class NoNumber(Exception):
    """A sweep has not measured what a claim is judged by."""


@dataclasses.dataclass(frozen=True)
class Comparison:
    """An arm against its reference. Several arms on a side are added, or in ratios multiplied."""

    label: str
    arms: tuple[str, ...]
    references: tuple[str, ...]


@dataclasses.dataclass(frozen=True)
class Claim:
    """Holds if `tested` lies between `low` and `high`, and `control` does not."""

    statement: str
    tested: Comparison
    control: Comparison
    low: float = -math.inf
    high: float = math.inf


@dataclasses.dataclass(frozen=True)
class Interval:
    mean: float
    low: float
    high: float


def t_quantile(freedom: int) -> float:
    """Returns the half width of Student's central 95 % interval."""

    def inside(angle: float) -> float:
        # P(|T| < sqrt(freedom) tan(angle)): Abramowitz and Stegun, 26.7.3 and 26.7.4.
        odd = freedom % 2
        term, total = math.cos(angle) ** odd, 0.0
        for power in range(odd, freedom - 1, 2):
            total += term
            term *= math.cos(angle) ** 2 * (power + 1) / (power + 2)
        total *= math.sin(angle)
        return (angle + total) * 2 / math.pi if odd else total

    low, high = 0.0, math.pi / 2
    for _ in range(60):
        middle = (low + high) / 2
        low, high = (middle, high) if inside(middle) < 0.95 else (low, middle)
    return math.sqrt(freedom) * math.tan(low)


def _diverged(numbers: Numbers, arms: Sequence[str]) -> bool:
    for arm in arms:
        if arm not in numbers:
            raise NoNumber(f"the sweep has no arm {arm}")
    return any(None in numbers[arm] for arm in arms)


def interval(comparison: Comparison, numbers: Numbers, ratio: bool) -> Interval | None:
    """Returns the mean paired difference, or geometric mean ratio, with its 95 % interval.

    A diverged run gives None, because a mean over the other seeds would flatter its arm.
    """
    if _diverged(numbers, comparison.arms + comparison.references):
        return None

    def side(arms: Sequence[str]) -> list[float]:
        columns = [[value for value in numbers[arm] if value is not None] for arm in arms]
        if ratio and min(map(min, columns)) <= 0:
            raise NoNumber(f"a ratio needs positive numbers of {', '.join(arms)}")
        return [sum(map(math.log, seed) if ratio else seed) for seed in zip(*columns, strict=True)]

    pairs = [a - b for a, b in zip(side(comparison.arms), side(comparison.references), strict=True)]
    mean, count = statistics.fmean(pairs), len(pairs)
    half = math.inf
    if count > 1:
        half = t_quantile(count - 1) * statistics.stdev(pairs) / math.sqrt(count)
    ends = (mean, mean - half, mean + half)
    return Interval(*(map(math.exp, ends) if ratio else ends))


def _meets(claim: Claim, found: Interval | None) -> str:
    if found is None or found.high < claim.low or found.low > claim.high:
        return "no"
    return "yes" if claim.low <= found.low and found.high <= claim.high else "undecided"


def verdict(claim: Claim, numbers: Numbers, ratio: bool) -> str:
    """Returns "yes", "no", "undecided", or "no verdict: " and the reason."""
    tested = interval(claim.tested, numbers, ratio)
    control = interval(claim.control, numbers, ratio)
    if len(numbers[claim.tested.arms[0]]) < MIN_SEEDS:
        return f"no verdict: fewer than {MIN_SEEDS} seeds"
    if _diverged(numbers, claim.tested.references + claim.control.references):
        return "no verdict: a reference diverged"
    if _meets(claim, control) != "no":
        return "no verdict: the control does not fail"
    return _meets(claim, tested)
