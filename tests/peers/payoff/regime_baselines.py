"""The baselines of regimes.py: one worker alone and all-reduce, each at its best learning rate.

They train in one process of plain PyTorch, and are kept in a file. Those of regime_baselines.json
come from a faster implementation with the same initial weights and batches.
"""

import copy
import json
from collections.abc import Callable
from pathlib import Path
from statistics import fmean
from typing import Any

from tests.peers.payoff.training import Task, evaluate, search_rates, train

_TUNING_SEED = 61
# One worker trains from a quarter of a task's steps up to 32 times as many.
_FEWEST_DOUBLINGS = -2
_MOST_DOUBLINGS = 5


class Baselines:
    """The baselines of one task for some seeds. Those that the file lacks are trained and added."""

    def __init__(self, path: Path, name: str, task: Task, seeds: list[int]) -> None:
        self._path = path
        self._name = name
        self._task = task
        self._seeds = seeds
        self._first_rate = task.rates[1]

    def _stored(self, workers: int, steps: int, what: str, compute: Callable[[], object]) -> Any:
        key = f"{self._name} workers={workers} steps={steps} {what}"
        known = json.loads(self._path.read_text()) if self._path.exists() else {}
        if key not in known:
            known[key] = compute()
            lines = (f"{json.dumps(name)}: {json.dumps(known[name])}" for name in sorted(known))
            self._path.write_text("{\n" + ",\n".join(lines) + "\n}\n")
        return known[key]

    def _task_of(self, workers: int, steps: int) -> Task:
        task = copy.copy(self._task)
        task.steps = steps
        task.rates = {workers: self._first_rate}
        return task

    def rate(self, workers: int, steps: int) -> float:
        def search() -> float:
            losses = search_rates(self._task_of(workers, steps), workers, [_TUNING_SEED])
            return float(f"{min(losses, key=losses.get):.3g}")

        return self._stored(workers, steps, "rate", search)

    def _loss(self, workers: int, steps: int, seed: int) -> float:
        def compute() -> list[float]:
            task = self._task_of(workers, steps)
            net, _ = train(task, self.rate(workers, steps), seed, range(workers))
            return [round(evaluate(task, net), 4)]

        return fmean(self._stored(workers, steps, f"seed={seed}", compute))  # over the labs

    def losses(self, workers: int, steps: int) -> list[float]:
        """Returns each seed's test loss."""
        return [self._loss(workers, steps, seed) for seed in self._seeds]

    def speed_up(self, loss: float) -> float:
        """Interpolates between runs alone whose lengths double, and stays within their range."""

        def alone(doublings: int) -> float:
            return fmean(self.losses(1, int(self._task.steps * 2**doublings)))

        doublings = 0
        while doublings > _FEWEST_DOUBLINGS and alone(doublings) < loss:
            doublings -= 1
        while doublings + 1 < _MOST_DOUBLINGS and alone(doublings + 1) > loss:
            doublings += 1
        share = (alone(doublings) - loss) / (alone(doublings) - alone(doublings + 1))
        return 2 ** (doublings + min(max(share, 0), 1))


class BaselinesAtOneRate(Baselines):
    """The same, with the task's own rate for every length of run."""

    def rate(self, workers: int, steps: int) -> float:
        return self._first_rate
