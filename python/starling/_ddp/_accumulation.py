"""Keeps the errors of quantized backward passes from compounding where gradients accumulate.

Without no_sync(), a bucket holds the previous pass's mean plus a new gradient. Quantizing that mean
again and again would let its error grow exponentially. So each process sends only the new part, and
all add the mean back. Each judges by its values whether the script has cleared the gradients.
"""

import math
from collections.abc import Callable
from typing import NamedTuple

import torch

from starling._base import _torch_internals
from starling._ddp._buckets import Bucket

# Sums cancel by chance about as often as they are rounded. This is a margin on that.
_CHANCE_ZEROS = 8


class _Subtracted(NamedTuple):
    """A bucket's gradients, and the previous mean that may have been taken from them."""

    gradients: torch.Tensor
    mean: torch.Tensor
    sizes: list[int]  # of its tensors
    factors: torch.Tensor  # by tensor: 1 if this process has subtracted it, and otherwise 0

    def add_mean(self, factors: torch.Tensor) -> None:
        parts = self.gradients.split(self.sizes), self.mean.split(self.sizes)
        _torch_internals.for_each("addcmul_", *parts, factors.unbind())


def _have_accumulated(
    gradients: torch.Tensor, mean: torch.Tensor, sizes: list[int]
) -> torch.Tensor:
    """Gives each tensor 1 if subtracting `mean` leaves less to send and keeps its zeros, else 0."""
    dtype = torch.promote_types(mean.dtype, torch.float32)

    def norms(values: torch.Tensor) -> torch.Tensor:
        return torch.stack(_torch_internals.norms([*values.split(sizes)], dtype))

    most_lost = math.sqrt(_CHANCE_ZEROS * torch.finfo(mean.dtype).eps)
    keeps_zeros = norms(mean * (gradients == 0)) <= most_lost * norms(mean)
    return ((norms(gradients - mean) < norms(gradients)) & keeps_zeros).float()


class PreviousMeans:
    """The means of a step's previous pass. They are kept by parameter, since buckets can change."""

    def __init__(self) -> None:
        self._means: dict[int, torch.Tensor] = {}  # by the id of the parameter
        self._subtracted: list[_Subtracted] = []  # in this pass

    def __bool__(self) -> bool:
        return bool(self._means)

    def clear(self) -> None:
        self._means.clear()
        self._subtracted.clear()

    def keep(self, sizes: dict[int, int], mean: torch.Tensor) -> None:
        """Takes a copy of a bucket's mean, whose tensors have these sizes by id."""
        parts = mean.nan_to_num_(0, 0, 0).split([*sizes.values()])
        self._means.update(zip(sizes, parts, strict=True))

    def subtract_from(self, bucket: Bucket) -> None:
        if self._means.keys() >= bucket.sizes.keys():
            mean = torch.cat([self._means.pop(key) for key in bucket.sizes])
            sizes = [*bucket.sizes.values()]
            factors = _have_accumulated(bucket.gradients, mean, sizes)
            self._subtracted.append(_Subtracted(bucket.gradients, mean, sizes, factors))
            self._subtracted[-1].add_mean(-factors)

    def add_back(self, divisor: int, all_reduce: Callable[[torch.Tensor], None]) -> None:
        """Completes the buckets' means, and forgets the previous ones."""
        if self._subtracted:
            counts = torch.cat([one.factors for one in self._subtracted])
            all_reduce(counts)
            shares = (counts / divisor).split([len(one.sizes) for one in self._subtracted])
            for one, of_bucket in zip(self._subtracted, shares, strict=True):
                one.add_mean(of_bucket)
        self.clear()
