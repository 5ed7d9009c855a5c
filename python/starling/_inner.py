"""Lets a torch optimizer make the engine's updates."""

import torch

from starling import _device
from starling._errors import ConfigError
from starling._parameters import Parameters


def _has_step_hooks(optimizer: torch.optim.Optimizer) -> bool:
    return any(getattr(optimizer, f"_optimizer_step_{when}_hooks", ()) for when in ("pre", "post"))


class Inner:
    """The callback by which the engine updates a part of x."""

    def __init__(self, optimizer: torch.optim.Optimizer, parameters: Parameters) -> None:
        if isinstance(optimizer, torch.optim.LBFGS | torch.optim.SparseAdam):
            raise ConfigError(
                f"{type(optimizer).__name__} is not supported: the torch optimizer must make a "
                "step from one dense gradient"
            )
        self._optimizer, self._parameters = optimizer, parameters
        # torch's own optimizers treat each tensor by itself, so one bucket can be updated while the
        # next is in flight. Others may count steps or sum over tensors, and get one call per step.
        self.by_bucket = (
            type(optimizer).__module__.startswith("torch.optim")
            and not _has_step_hooks(optimizer)
            and not parameters.sharded
        )
        self._members: dict[range, list[list[torch.Tensor]]] = {}  # by bucket and group

    def check(self, updates_per_step: int) -> None:
        if updates_per_step > 1 and _has_step_hooks(self._optimizer):
            raise ConfigError(
                "step hooks of the torch optimizer would run once per bucket; register them before "
                "starling.Optimizer is made, or on that one"
            )

    def __call__(self, offset: int, x: _device.Buffer, g: _device.Buffer) -> None:
        parameters, groups = self._parameters, self._optimizer.param_groups
        with parameters.exposing(offset, x, g) as indices:
            if len(indices) == len(parameters.params):
                self._optimizer.step()
                return
            if indices not in self._members:
                self._members[indices] = [[] for _ in groups]
                for i in indices:
                    self._members[indices][parameters.group_of[i]].append(parameters.params[i])
            whole = [group["params"] for group in groups]
            try:
                for group, members in zip(groups, self._members[indices], strict=True):
                    group["params"] = members
                self._optimizer.step()
            finally:
                for group, members in zip(groups, whole, strict=True):
                    group["params"] = members
