"""The time limit that a script has chosen for its collectives, which Starling's default follows."""

import torch

from starling._base import _torch_internals

_DEFAULT_SECONDS = 1800  # of gloo, the Trainer and Lightning, and thus nobody's choice
_LONGEST_SECONDS = 2e6  # torch's milliseconds must fit 32 bits.

_declared_seconds = 0.0


def declare(seconds: float) -> None:
    """Takes a framework's setting, which a process group that the script has made lacks."""
    global _declared_seconds
    _declared_seconds = seconds


def seconds(device: torch.device) -> float:
    limits = {0, _declared_seconds, _torch_internals.default_timeout(device)} - {_DEFAULT_SECONDS}
    return min(max(limits), _LONGEST_SECONDS)
