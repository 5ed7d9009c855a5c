"""Presents several optimizers of one model as one, such as Muon beside AdamW."""

import itertools
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import torch

from starling._base._errors import ConfigError
from starling._model._optimizer_patch import as_plain
from starling._model._wrapper_optimizers import parameters_of


class _JointState(Mapping[torch.Tensor, Any]):
    """A view of the optimizers' states."""

    def __init__(self, optimizers: Sequence[torch.optim.Optimizer]) -> None:
        self._optimizers = optimizers
        self._owners = {p: optimizer for optimizer in optimizers for p in parameters_of(optimizer)}

    def __getitem__(self, parameter: torch.Tensor) -> Any:
        return self._owners[parameter].state.get(parameter, {})

    def __iter__(self) -> Iterator[torch.Tensor]:
        return (parameter for parameter in self._owners if self[parameter])

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def clear(self) -> None:
        for optimizer in self._optimizers:
            optimizer.state.clear()


class OptimizerSet(torch.optim.Optimizer):
    """The groups and the states of optimizers that the script steps one by one."""

    def __init__(self, optimizers: Sequence[torch.optim.Optimizer]) -> None:
        parameters = [p for optimizer in optimizers for p in parameters_of(optimizer)]
        if len(set(parameters)) < len(parameters):
            raise ConfigError(
                "several optimizers have the same parameter, which does not work with site= or a "
                "history; give each parameter to one optimizer"
            )
        # The first one saves Starling's state, whose age shows best beside Adam's step count.
        self.optimizers = sorted(optimizers, key=lambda one: "betas" not in one.defaults)
        self.defaults = self.optimizers[0].defaults
        self.state = _JointState(self.optimizers)  # type: ignore[assignment]

    @property
    def param_groups(self) -> list[dict[str, Any]]:  # type: ignore[override]
        return [*itertools.chain.from_iterable(one.param_groups for one in self.optimizers)]

    def step(self, closure: object = None) -> Any:
        """Does nothing, because each optimizer has made its update when the engine asks."""

    def state_dict(self) -> dict[str, Any]:
        states = {}
        rests = []
        for number, optimizer in enumerate(self.optimizers):
            with as_plain(optimizer):
                rests.append(dict(optimizer.state_dict()))
            states[number] = rests[-1].pop("state", {})
        return {"state": states, "optimizers": rests}

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        rests = state_dict.get("optimizers", [state_dict])
        if len(rests) != len(self.optimizers):
            raise ConfigError(
                f"the model has {len(self.optimizers)} optimizers here, and {len(rests)} at the "
                "site that gives this one its state"
            )
        for number, optimizer in enumerate(self.optimizers):
            groups = optimizer.param_groups
            with as_plain(optimizer):
                state = state_dict["state"].get(number, {})
                optimizer.load_state_dict({**rests[number], "state": state})
            # torch has replaced the groups, which a container and its scheduler may share.
            for group, loaded in zip(groups, optimizer.param_groups, strict=True):
                group.update(loaded)
            optimizer.param_groups = groups


def optimizers_in(optimizer: torch.optim.Optimizer | None) -> list[torch.optim.Optimizer]:
    if isinstance(optimizer, OptimizerSet):
        return optimizer.optimizers
    return [] if optimizer is None else [optimizer]
