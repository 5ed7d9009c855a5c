"""Decides about saved state that names more than plain values and the user's own code.

Nothing tells the user's own checkpoints, which must load, from others. So by default this refuses
only what is no state, and warns of the rest. Only the strict mode is a boundary.
"""

import os
import warnings
from typing import Any

_VARIABLE = "STARLING_TRUST_CHECKPOINTS"
_SYSTEM = "_pickle importlib marshal os pickle posix pty runpy shutil socket subprocess sys".split()
_INTERPRETER = (__import__, compile, eval, exec, open)


class RefusedError(Exception):
    pass


def is_strict() -> bool:
    """A mistyped value counts as 0."""
    return os.environ.get(_VARIABLE, "") not in ("", "1")


def refusal(what: str, name: str) -> RefusedError:
    return RefusedError(
        f"the saved {what} holds {name}, which is no tensor, plain value or class of your own; if "
        f"the checkpoint may run code here, set {_VARIABLE}=1"
    )


def _acts_on_system(found: Any) -> bool:
    if isinstance(found, type) and issubclass(found, tuple | int):  # such as os.stat_result
        return False
    package = str(getattr(found, "__module__", "")).partition(".")[0]
    return package in _SYSTEM or any(found is one for one in _INTERPRETER)


def admit(what: str, name: str, found: Any) -> None:
    """Is called before the state `what` uses the foreign class or function `found`."""
    if os.environ.get(_VARIABLE) == "1":
        return
    if is_strict() or _acts_on_system(found):
        raise refusal(what, name)
    warnings.warn(
        f"starling: the saved {what} holds {name}, so it is trusted like code; {_VARIABLE}=0 "
        "refuses such checkpoints, and 1 loads them without this warning",
        stacklevel=1,
    )
