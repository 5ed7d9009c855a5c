"""Recognizes a mask or a bound by the weights' values, as after a projection inside step()."""

from collections.abc import Iterable

import torch

from starling._base.gpu._pieces import pieces

_FEWEST_TIES = 3
_LEAST_SHARE_OF_ZEROS = 1 / 256  # Rounding to 16 bits and a row for padding give fewer.


def _count(values: torch.Tensor, wanted: torch.Tensor | float) -> torch.Tensor:
    return torch.stack([(piece == wanted).count_nonzero() for piece in pieces(values)]).sum()


def _looks_constrained(values: torch.Tensor) -> torch.Tensor:
    lowest = values.amin()
    highest = values.amax()
    fewest_zeros = max(_FEWEST_TIES, _LEAST_SHARE_OF_ZEROS * values.numel())
    has_ties = _count(values, 0) >= fewest_zeros
    if torch.finfo(values.dtype).bits > 16:  # Narrower weights are often equal by rounding.
        has_ties |= _count(values, lowest) >= _FEWEST_TIES
        has_ties |= _count(values, highest) >= _FEWEST_TIES
    return has_ties & (lowest != highest)  # A constant tensor is one that gets no gradient.


def look_constrained(weights: Iterable[torch.Tensor]) -> bool:
    """Returns whether any tensor has many zeros, or several entries at its minimum or maximum."""
    verdicts = [_looks_constrained(tensor.detach()) for tensor in weights if tensor.numel()]
    return bool(verdicts) and bool(torch.stack(verdicts).any())
