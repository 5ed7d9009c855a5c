"""Lets Lightning and Fabric clip under mixed precision, although Starling takes GradScaler's step.

An optimizer of Starling's claims to unscale by itself, so that it also sees the steps that
overflow. Lightning would then neither unscale nor clip, although that optimizer also takes
gradients that are unscaled already.
"""

import functools
import sys
from types import ModuleType

_QUESTION = "_optimizer_handles_unscaling"


@functools.cache
def _patch(module: ModuleType) -> None:
    handles_unscaling = getattr(module, _QUESTION)

    def answer(optimizer: object) -> bool:
        return not hasattr(optimizer, "_starling") and handles_unscaling(optimizer)

    setattr(module, _QUESTION, answer)


def unscale_before_clipping(precision: object) -> None:
    """Takes a precision plugin of either framework."""
    for kind in type(precision).__mro__:
        module = sys.modules[kind.__module__]
        if hasattr(module, _QUESTION):
            _patch(module)
