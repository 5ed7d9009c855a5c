"""Tells from a torch optimizer's state how far it has trained."""

import numbers
from collections.abc import Mapping
from typing import Any

import torch

from starling._base import _torch_internals
from starling._model._parameters import checksum, local

States = Mapping[Any, Any]  # by parameter, as an optimizer's `state`
_MORE_WRITES_THAN_A_LOAD = 8


def _of_parameters(states: States) -> list[Mapping[str, Any]]:
    return [state for state in states.values() if isinstance(state, Mapping) and state]


def _counters(states: States) -> list[Any]:
    found = [state.get("step") for state in _of_parameters(states)]
    tensors = [one for one in found if isinstance(one, torch.Tensor) and one.numel() == 1]
    return tensors or [one for one in found if isinstance(one, numbers.Real)]


def update_count(states: States) -> int:
    """Returns 0 for an optimizer that does not count its updates, such as SGD or Muon."""
    return max(map(int, _counters(states)), default=0)


def _was_loaded(optimizer: torch.optim.Optimizer) -> bool:
    """Tells a loaded state from this process's own by how often it was written in place."""
    counter = max(_counters(optimizer.state), key=int)
    if isinstance(counter, torch.Tensor) and (writes := _torch_internals.version(counter)):
        return writes < min(int(counter), _MORE_WRITES_THAN_A_LOAD)
    # A counter that each step replaces, as a Python number is, shows no writes.
    writes = max(map(_torch_internals.version, moments_in(optimizer.state)), default=0)
    return writes < _MORE_WRITES_THAN_A_LOAD and _torch_internals.may_have_loaded(optimizer)


def loaded_update_count(optimizer: torch.optim.Optimizer) -> int:
    """As `update_count`, but 0 if this process has made the updates, as in an earlier stage."""
    count = update_count(optimizer.state)
    return count if count and _was_loaded(optimizer) else 0


def has_loaded_state(optimizer: torch.optim.Optimizer) -> bool:
    """Is False for a state that this process has made, as by updates in gradient hooks."""
    if update_count(optimizer.state):
        return _was_loaded(optimizer)
    return has_trained(optimizer) and _torch_internals.may_have_loaded(optimizer)


def has_trained(optimizer: torch.optim.Optimizer) -> bool:
    return any(state.get("step", 1) > 0 for state in _of_parameters(optimizer.state))


def moments_in(states: States) -> list[torch.Tensor]:
    values = [v for state in _of_parameters(states) for name, v in state.items() if name != "step"]
    return [one for one in values if isinstance(one, torch.Tensor) and one.is_floating_point()]


def has_trained_moments(optimizer: torch.optim.Optimizer) -> bool:
    """Unlike `has_trained`, it is False after a step that has only allocated them."""
    return has_trained(optimizer) and any(map(checksum, moments_in(optimizer.state)))


def sum_of_moments(states: States) -> float:
    """Returns a checksum that tells one worker's optimizer state from another's."""
    values = [value for state in _of_parameters(states) for value in state.values()]
    tensors = [value for value in values if isinstance(value, torch.Tensor)]
    return sum(checksum(tensor) for tensor in tensors if tensor.is_floating_point())


def only_allocates(optimizer: torch.optim.Optimizer | None, follows_forward: bool) -> bool:
    """Returns whether step() is called only so that a checkpointer finds the state's tensors.

    Such a step has a learning rate of 0, and gradients of 0 that come from no forward pass.
    """
    if optimizer is not None and optimizer.state:
        return False
    groups = optimizer.param_groups if optimizer else []
    if any(group.get("lr") for group in groups):
        return False
    if _torch_internals.only_makes_state(optimizer):
        return True
    if follows_forward:
        return False
    gradients = [p.grad for group in groups for p in group["params"] if p.grad is not None]
    return bool(gradients) and not any(local(gradient).any() for gradient in gradients)
