"""Tells from a torch optimizer's class and groups how a recipe's factors must treat it."""

import re
from collections.abc import Mapping
from typing import Any

import torch

# The keys under which a group says whether its weight decay is decoupled.
_DECOUPLING_KEYS = "decoupled_weight_decay", "weight_decouple", "decouple", "adam_w_mode"
# Without such a key, these add the decay to the gradient. Later optimizers decouple it.
_COUPLED = re.compile("SGD|LARS|Adam(?!W)|RMSprop|Adagrad|Adadelta", re.IGNORECASE)


def _class_names(optimizer: torch.optim.Optimizer) -> list[str]:
    return [kind.__name__ for kind in type(optimizer).__mro__]


def is_sgd(optimizer: torch.optim.Optimizer) -> bool:
    return any("SGD" in name for name in _class_names(optimizer))


def is_kind_of(optimizer: torch.optim.Optimizer, name: str) -> bool:
    """Whether it makes the update of Starling's optimizer `name`, to judge by its classes."""
    class_names = " ".join(_class_names(optimizer)).lower()
    return name.replace("_", "").removesuffix("w") in class_names


def name_implies_decoupled_decay(optimizer: torch.optim.Optimizer) -> bool:
    names = " ".join(_class_names(optimizer))
    return "AdamW" in names or not _COUPLED.search(names)


def decouples_decay(group: Mapping[str, Any], default: bool) -> bool:
    """Returns whether the group's weight decay shrinks the weights, beside the gradient's step."""
    return next((bool(group[key]) for key in _DECOUPLING_KEYS if key in group), default)


def chooses_own_rate(group: Mapping[str, Any]) -> bool:
    """Prodigy, D-Adaptation and their relatives call their estimate of the rate d."""
    return "d" in group or "d0" in group
