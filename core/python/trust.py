"""Refuses saved state that names more than plain values and the user's own code."""

import os

_VARIABLE = "STARLING_TRUST_CHECKPOINTS"


class RefusedError(Exception):
    pass


def is_given() -> bool:
    """Returns whether the user lets checkpoints run any code."""
    return os.environ.get(_VARIABLE) == "1"


def refusal(what: str, name: str) -> RefusedError:
    return RefusedError(
        f"the saved {what} holds {name}, which is no tensor, plain value or class of your own; if "
        f"the checkpoint may run code here, set {_VARIABLE}=1"
    )
