"""Optimizers that hold others, such as Lookahead or a container. The innermost get the method."""

from collections.abc import Callable, Iterator
from typing import Any

import torch

from starling._loop.model._adoption import Adoption
from starling._torch_internals import OF_SCALER


def parameters_of(optimizer: torch.optim.Optimizer) -> list[torch.Tensor]:
    return [p for group in vars(optimizer).get("param_groups", ()) for p in group["params"]]


def _optimizers_in(value: Any, depth: int = 3) -> Iterator[torch.optim.Optimizer]:
    if isinstance(value, torch.optim.Optimizer):
        yield value
    elif depth > 0 and isinstance(value, dict | list | tuple):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _optimizers_in(item, depth - 1)


def _innermost(optimizer: torch.optim.Optimizer, seen: set[int]) -> list[torch.optim.Optimizer]:
    seen.add(id(optimizer))
    own = {k: v for k, v in vars(optimizer).items() if k not in ("state", "param_groups")}
    inner = [one for one in _optimizers_in(own) if id(one) not in seen]
    found = [last for one in inner if id(one) not in seen for last in _innermost(one, seen)]
    covered = {id(p) for one in found for p in parameters_of(one)}
    trained = {id(p) for p in parameters_of(optimizer) if p.requires_grad}
    return found if found and trained <= covered else [optimizer]


def held_by(optimizer: torch.optim.Optimizer) -> list[torch.optim.Optimizer]:
    """Returns the innermost optimizers, if they train all parameters of this one."""
    return [one for one in _innermost(optimizer, set()) if one is not optimizer]


class Holding(Adoption):
    """Leaves a holder's step() to it, and sees that those inside make theirs and are saved.

    `key` is that of Starling's state in a parameter group.
    """

    STEPS_BY_ITSELF = True

    def __init__(self, optimizer: torch.optim.Optimizer, key: str) -> None:
        self._key = key
        super().__init__(optimizer, self)

    def step(self, plain: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        # After an overflow the others wait for this worker, so GradScaler must not skip the step.
        attributes = vars(self.optimizer)
        of_scaler = {name: attributes.pop(name) for name in OF_SCALER if name in attributes}
        scale, found_inf = map(of_scaler.get, OF_SCALER)
        for parameter in parameters_of(self.optimizer) if of_scaler else ():
            if parameter.grad is not None and found_inf:
                parameter.grad.zero_()
            elif parameter.grad is not None and scale is not None:
                parameter.grad.div_(scale.to(parameter.device))
        try:
            return plain(*arguments, **options)
        finally:
            attributes.update(of_scaler)

    def state_dict(self) -> Any:
        state, first = self.plain.state_dict(), self.optimizer.param_groups[0]
        # A holder may save the groups that it shares with the inner one, without asking that.
        for inner in held_by(self.optimizer) if "param_groups" in state else ():
            groups = state["param_groups"]
            if inner.param_groups[0] is first and self._key not in groups[0]:
                if own := inner.state_dict()["param_groups"][0].get(self._key):
                    return {**state, "param_groups": [{**groups[0], self._key: own}, *groups[1:]]}
        return state

    def load_state_dict(self, *arguments: Any, **options: Any) -> Any:
        return self.plain.load_state_dict(*arguments, **options)
