"""Refuses to run a method that is named for an optimizer with another one.

A method whose optimizer torch lacks, and whose name promises none, only gets a warning.
"""

from collections.abc import Iterable

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._method.engine._session import Session
from starling._model._optimizer_kinds import is_kind_of
from starling._model._optimizer_set import optimizers_in

_USUAL = "", "sgd", "adam", "adamw"  # Most recipes have these only because they need one.
_TORCH_LINES = {
    "accum_adam": "starling.AccumAdamW(model.parameters(), lr=...), or give a Trainer "
    'optimizer_cls_and_kwargs=(starling.AccumAdamW, {"lr": ...}). To keep the optimizer, pass '
    'method={"algorithm": "gossip", "topology": "alternating_exp_ring"}',
    "adam": "torch.optim.AdamW(model.parameters(), lr=...)",
    "muon": "torch.optim.Muon(matrices, lr=...), beside another one for the other parameters. To "
    'keep the optimizer, pass method="diloco"',
}


def check(session: Session, of_model: Iterable[torch.optim.Optimizer]) -> None:
    """One of the model's optimizers must fit. It may have others, as for vectors beside Muon.

    Call it before the session connects, so that no refusal cuts off a peer that still connects.
    """
    name = session.facts.replaced_optimizer
    is_named_for_adam = str(session.plan.asked.method).endswith("_adam")
    if session.optimizer is None or (name in _USUAL and not is_named_for_adam):
        return
    if any(is_kind_of(one, name) for one in [*optimizers_in(session.optimizer), *of_model]):
        return
    own = type(session.optimizer).__name__
    mismatch = f'this method is made for the optimizer "{name}", but the script\'s is {own}'
    if line := _TORCH_LINES.get(name.removesuffix("w")):
        raise ConfigError(f"{mismatch}. Write optimizer = {line}")
    if session.mesh.is_first:
        _warnings.warn(
            f"{mismatch}, which takes its place. To run {name}, pass the model and the method to "
            "starling.Optimizer, without a torch optimizer"
        )
