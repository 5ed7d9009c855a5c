"""Tells which of a script's optimizers train its model now, while method="auto" is all-reduce."""

import weakref
from collections.abc import Iterable

import torch

from starling._model._wrapper_optimizers import inner_optimizers, parameters_of


def overlap(first: torch.optim.Optimizer, second: torch.optim.Optimizer) -> bool:
    return not {*map(id, parameters_of(first))}.isdisjoint(map(id, parameters_of(second)))


class ActiveOptimizers:
    """Those that have stepped, unless a later one has taken their parameters.

    The first of them counts the run's steps.
    """

    def __init__(self) -> None:
        self.references: list[weakref.ref[torch.optim.Optimizer]] = []

    def _alive(self) -> list[torch.optim.Optimizer]:
        return [optimizer for reference in self.references if (optimizer := reference())]

    def add(self, optimizer: torch.optim.Optimizer) -> None:
        alive = self._alive()
        kept = [one for one in alive if not overlap(one, optimizer)]
        is_successor = bool(alive) and alive[0] not in kept
        ordered = [optimizer, *kept] if is_successor else [*kept, optimizer]
        self.references = [*map(weakref.ref, ordered)]

    def has_successor(self, unused: Iterable[torch.optim.Optimizer]) -> bool:
        """Whether one of `unused` is about to take over from the one that counts."""
        if not self.references:
            return False
        counting = self.references[0]()
        return counting is None or any(overlap(one, counting) for one in unused)

    def in_common_order(
        self, known: Iterable[torch.optim.Optimizer], parameters: list[torch.Tensor]
    ) -> list[torch.optim.Optimizer]:
        """Returns the innermost ones, and those of `known` that train further `parameters`."""
        order = {id(parameter): number for number, parameter in enumerate(parameters)}
        others = sorted(known, key=lambda one: [order.get(id(p), -1) for p in parameters_of(one)])
        found: list[torch.optim.Optimizer] = []
        for optimizer in *self._alive(), *others:
            for inner in inner_optimizers(optimizer) or [optimizer]:
                if not any(overlap(inner, earlier) for earlier in found):
                    found.append(inner)
        return found
