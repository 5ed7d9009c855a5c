"""Multiplies the rows of many tensors by their weights, in a few launches for all of them."""

import functools
from collections.abc import Sequence
from typing import NamedTuple

import torch

from starling._base.gpu import _batches, _constants


class Matrix(NamedTuple):
    """A tensor within a flat vector."""

    offset: int
    rows: int
    size: int


def _widths(slab: Sequence[Matrix]) -> torch.Tensor:
    """Returns the elements of each row. A tensor's last row also takes the zeros behind it."""
    ends = [matrix.offset for matrix in slab[1:]] + [slab[-1].offset + slab[-1].size]
    widths = []
    for (offset, rows, size), end in zip(slab, ends, strict=True):
        widths.append(torch.full([rows], size // max(rows, 1), dtype=torch.int32, device="cpu"))
        widths[-1][-1:] += end - offset - size
    return torch.cat(widths)


def multiply(
    matrices: Sequence[Matrix], weights: torch.Tensor, values: torch.Tensor, most: int
) -> None:
    """`weights` are on the host. No temporary has more than `most` elements."""
    by_matrix = zip(matrices, weights.split([matrix.rows for matrix in matrices]), strict=True)
    filled = [(matrix, factors) for matrix, factors in by_matrix if matrix.size]
    for pairs in _batches.slabs(filled, lambda pair: pair[0].size, most):
        slab = tuple(matrix for matrix, _ in pairs)
        factors = _batches.upload(torch.cat([factors for _, factors in pairs]), values.device)
        elements = values[slab[0].offset : slab[-1].offset + slab[-1].size]
        if len(slab) == 1:
            elements.view(len(factors), -1).mul_(factors[:, None])
        else:
            widths = _constants.kept(slab, values.device, functools.partial(_widths, slab))
            elements.mul_(factors.repeat_interleave(widths, output_size=len(elements)))
