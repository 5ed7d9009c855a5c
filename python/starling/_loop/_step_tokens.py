"""Keeps the tokens of the latest step, which a training that starts within it gets too."""

from collections.abc import Sequence

from starling._loop._first_step import StepCounter


class StepTokens:
    """`counts` has what the script has given to add_tokens() since the last update."""

    def __init__(self) -> None:
        self.counts: list[float] = []
        self._updates: dict[StepCounter, int] = {}  # at the latest count

    def add(self, tokens: float, running: Sequence[StepCounter]) -> None:
        self.drop_if_spent(running)
        self.counts.append(tokens)
        self._updates = {training: training.updates for training in running}

    def drop_if_spent(self, trainings: Sequence[StepCounter]) -> None:
        if any(one.updates > self._updates.get(one, 0) for one in trainings):
            self.counts = []
