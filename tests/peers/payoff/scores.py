"""Computes the gain kept: the share of all-reduce's gain in test loss over one worker alone."""

import math
import statistics
from pathlib import Path

from tests.peers.payoff.runs import Cell, read_records


def spread(numbers: list[float]) -> float:
    """Returns the sample's standard deviation, or NaN if it has none."""
    if len(numbers) < 2 or not all(map(math.isfinite, numbers)):
        return math.nan
    return statistics.stdev(numbers)


def starred_losses(losses: list[float], alone: float) -> list[str]:
    """Marks the losses behind one worker's, if the first, of all-reduce, is ahead of it."""
    stars = ["*" if losses[0] < alone and not loss <= alone else "" for loss in losses]
    return [f"{star}{loss:#.5g}".rjust(10) for star, loss in zip(stars, losses, strict=True)]


class Scores:
    """The results that a file holds for some seeds."""

    def __init__(self, path: Path, seeds: list[int]) -> None:
        self._records = read_records(path)
        self._seeds = seeds

    def by_seed(self, cell: Cell, method: str, field: str = "loss") -> dict[int, float]:
        runs = [cell.run(method, seed) for seed in self._seeds]
        return {run.seed: self._records[run][field] for run in runs if run in self._records}

    def mean(self, cell: Cell, method: str, field: str = "loss") -> float:
        return statistics.fmean(self.by_seed(cell, method, field).values())

    def allreduce_gains(self, cell: Cell) -> list[float]:
        alone = self.by_seed(cell, "alone")
        return [alone[seed] - loss for seed, loss in self.by_seed(cell, "allreduce").items()]

    def gains_kept(self, cell: Cell, method: str) -> list[float]:
        """Returns each seed's score in percent of all-reduce's mean gain."""
        allreduce = self.by_seed(cell, "allreduce")
        gain = statistics.fmean(self.allreduce_gains(cell))
        return [
            100 - 100 * (loss - allreduce[seed]) / gain if math.isfinite(loss) else -math.inf
            for seed, loss in self.by_seed(cell, method).items()
        ]
