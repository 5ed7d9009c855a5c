"""Keeps the errors of quantized backward passes from compounding where gradients accumulate.

Without no_sync(), a bucket holds the previous pass's mean plus a new gradient. Quantizing that mean
again and again would let its error grow exponentially. So each process sends only the new part, and
all add the mean back. Each judges by its values whether the script has cleared the gradients.
"""

from collections.abc import Callable
from typing import NamedTuple

import torch

from starling._ddp._buckets import Bucket

# Sums cancel by chance about as often as they are rounded. This is a margin on that.
_CHANCE_ZEROS = 8


class _Subtracted(NamedTuple):
    """A tensor's gradients, and the previous mean that may have been taken from them."""

    gradients: torch.Tensor
    mean: torch.Tensor
    factor: torch.Tensor  # 1 if this process has subtracted it, and otherwise 0


def _has_accumulated(gradients: torch.Tensor, mean: torch.Tensor) -> torch.Tensor:
    """Returns 1 if subtracting `mean` leaves less to send and keeps the zeros, and otherwise 0."""
    most_lost = _CHANCE_ZEROS * torch.finfo(mean.dtype).eps
    dtype = torch.promote_types(mean.dtype, torch.float32)
    gradients = gradients.to(dtype)
    mean = mean.to(dtype)
    squares = mean.dot(mean)
    lost_squares = mean.dot(mean * (gradients == 0))
    return ((2 * gradients.dot(mean) > squares) & (lost_squares <= most_lost * squares)).float()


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
            factor = _has_accumulated(bucket.gradients, mean)
            bucket.gradients.addcmul_(mean, factor, value=-1)
            self._subtracted.append(_Subtracted(bucket.gradients, mean, factor))

    def add_back(self, divisor: int, all_reduce: Callable[[torch.Tensor], None]) -> None:
        """Completes the buckets' means, and forgets the previous ones."""
        if self._subtracted:
            counts = torch.stack([one.factor for one in self._subtracted])
            all_reduce(counts)
            for (gradients, mean, _), share in zip(self._subtracted, counts / divisor, strict=True):
                gradients.addcmul_(mean, share)
        self.clear()
