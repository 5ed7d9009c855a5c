"""Support for optimizers that wrap others, such as Lookahead or a container.

Starling's method applies to the innermost optimizers.
"""

import sys
from collections.abc import Callable, Iterator
from typing import Any

import torch

from starling._base import _nested
from starling._base._torch_internals import SCALER_ATTRIBUTES
from starling._model._hooks import not_compiled
from starling._model._optimizer_patch import OptimizerPatch


def parameters_of(optimizer: torch.optim.Optimizer) -> list[torch.Tensor]:
    return [p for group in vars(optimizer).get("param_groups", ()) for p in group["params"]]


def _optimizers_in(value: object) -> Iterator[torch.optim.Optimizer]:
    return _nested.search(value, lambda item: isinstance(item, torch.optim.Optimizer))


def _innermost(optimizer: torch.optim.Optimizer, seen: set[int]) -> list[torch.optim.Optimizer]:
    seen.add(id(optimizer))
    attributes = {k: v for k, v in vars(optimizer).items() if k not in ("state", "param_groups")}
    inner = [child for child in _optimizers_in(attributes) if id(child) not in seen]
    found = [leaf for child in inner if id(child) not in seen for leaf in _innermost(child, seen)]
    covered = {id(p) for child in found for p in parameters_of(child)}
    trained = {id(p) for p in parameters_of(optimizer) if p.requires_grad}
    return found if found and trained <= covered else [optimizer]


def inner_optimizers(optimizer: torch.optim.Optimizer) -> list[torch.optim.Optimizer]:
    """Returns the innermost optimizers, if they train all parameters of this one."""
    return [child for child in _innermost(optimizer, set()) if child is not optimizer]


class WrapperOptimizerPatch(OptimizerPatch):
    """Patches an optimizer that wraps others, so that the inner ones always step and are saved.

    The wrapper still runs its own step(). `key` names Starling's state in a parameter group.
    """

    RUNS_ORIGINAL_STEP = True

    def __init__(self, optimizer: torch.optim.Optimizer, key: str) -> None:
        self._key = key
        super().__init__(optimizer, self)

    @not_compiled
    def step(self, original_step: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        # After an overflow the peers wait for this worker, so GradScaler must not skip the step.
        attributes = vars(self.optimizer)
        scaler_tensors = {
            name: attributes.pop(name) for name in SCALER_ATTRIBUTES if name in attributes
        }
        scale, found_inf = map(scaler_tensors.get, SCALER_ATTRIBUTES)
        if scaler_tensors:
            for parameter in parameters_of(self.optimizer):
                if parameter.grad is not None and found_inf:
                    parameter.grad.zero_()
                elif parameter.grad is not None and scale is not None:
                    parameter.grad.div_(scale.to(parameter.device))
        try:
            return original_step(*arguments, **options)
        finally:
            attributes.update(scaler_tensors)

    def _has_record(self, state: object) -> bool:
        return any(_nested.search(state, lambda item: isinstance(item, dict) and self._key in item))

    def _with_record(self, state: dict[str, Any], record: object) -> dict[str, Any]:
        first, *others = state["param_groups"]
        return {**state, "param_groups": [{**first, self._key: record}, *others]}

    def state_dict(self) -> Any:
        """Adds Starling's state, which a wrapper that inherits torch's state_dict() leaves out."""
        state = self.unpatched.state_dict()
        innermost = inner_optimizers(self.optimizer)
        if len(innermost) != 1 or "param_groups" not in state or self._has_record(state):
            return state
        record = innermost[0].state_dict()["param_groups"][0].get(self._key)
        return self._with_record(state, record) if record else state

    def load_state_dict(self, *arguments: Any, **options: Any) -> Any:
        result = self.unpatched.load_state_dict(*arguments, **options)
        innermost = inner_optimizers(self.optimizer)
        patch = OptimizerPatch.of(innermost[0]) if len(innermost) == 1 else None
        if patch is None:
            return result
        record = self.optimizer.param_groups[0].pop(self._key, None)
        if record:
            inner = patch.optimizer
            # The wrapper may share these two objects, and torch would replace them by copies.
            groups = inner.param_groups
            state = inner.state
            inner.load_state_dict(self._with_record(patch.unpatched.state_dict(), record))
            if pending := inner.param_groups[0].get(self._key):  # The method has not started yet.
                groups[0][self._key] = pending
            vars(inner).update(param_groups=groups, state=state)
        return result


def ranks_of_zero(optimizer: torch.optim.Optimizer) -> list[int]:
    """Returns those among which a ZeroRedundancyOptimizer broadcasts the weights, or else none."""
    module = sys.modules.get("torch.distributed.optim")
    if not isinstance(optimizer, getattr(module, "ZeroRedundancyOptimizer", ())):
        return []
    return torch.distributed.get_process_group_ranks(vars(optimizer)["process_group"])
