"""The rows of the benchmark of breadth, their gaps, and the table that lists the worst first."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

FIXED_START_SECONDS = 0.2
MOST_GAP = 3


class Cost(NamedTuple):
    """Processor time and peak memory."""

    seconds: float
    mebibytes: float


Pair = tuple[Cost, Cost]  # Starling's and the baseline's


class Row(NamedTuple):
    """A feature through one interface. `measure` gets a size, which counts in `unit`."""

    feature: str
    baseline: str
    usual_size: int
    unit: str
    measure: Callable[[int], Pair]


class Result(NamedTuple):
    """A row's costs at its usual size and at ten times that."""

    row: Row
    size: int
    pairs: Sequence[Pair]

    @property
    def gap(self) -> float:
        """The ratio of the times at the larger size, without the fixed start."""
        own, baseline = self.pairs[-1]
        return max(0, own.seconds - FIXED_START_SECONDS) / max(baseline.seconds, 1e-6)


def _cells(pair: Pair) -> list[str]:
    own, baseline = pair
    return [
        f"{own.seconds:.3g} / {baseline.seconds:.3g}",
        f"{own.mebibytes:.0f} / {baseline.mebibytes:.0f}",
    ]


def markdown(results: Iterable[Result]) -> str:
    def order(result: Result) -> tuple[float, float]:
        own, baseline = result.pairs[-1]
        return result.gap, own.seconds / max(baseline.seconds, 1e-6)

    lines = [
        ["gap", "feature", "baseline", "usual size", "s", "MiB", "s at ten times", "MiB"],
        8 * ["---"],
    ]
    for result in sorted(results, key=order, reverse=True):
        row = result.row
        costs = [cell for pair in result.pairs for cell in _cells(pair)]
        size = f"{result.size:,} {row.unit}"
        lines.append([f"{result.gap:.1f}", row.feature, row.baseline, size, *costs])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)
