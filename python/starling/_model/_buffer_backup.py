"""Keeps a copy of a model's buffers, for when a bad batch spoils them."""

import math
from collections.abc import Callable, Sequence

import torch

from starling._base import _warnings

# A buffer that grows by more holds a spike. Variances grow with the square of the inputs.
SPIKE_FACTOR = 100


def _widened(buffer: torch.Tensor) -> torch.Tensor:
    return buffer if buffer.element_size() > 1 else buffer.float()  # float8 has few kernels.


def magnitudes(buffers: Sequence[torch.Tensor]) -> list[float]:
    """Returns each one's largest absolute value, but at least 1, and infinity for a NaN.

    Minus infinity does not count in a matrix, because attention masks have it.
    """
    if not buffers:
        return []
    largest = []
    for buffer in buffers:
        for_minus_infinity = 0 if buffer.dim() > 1 else math.inf
        magnitude = _widened(buffer).nan_to_num(math.inf, math.inf, for_minus_infinity).abs_().max()
        largest.append(magnitude.to(buffers[0].device, torch.float64))
    return torch.stack(largest).clamp_(min=1).tolist()


def _have_overflowed(buffers: Sequence[torch.Tensor]) -> list[bool]:
    """Minus infinity alone may be meant, as in a mask of logits."""
    if not buffers:
        return []
    largest = [_widened(buffer).max().to(buffers[0].device, torch.float64) for buffer in buffers]
    return [not value < math.inf for value in torch.stack(largest).tolist()]


class BufferBackup:
    """Recent finite values of a model's floating-point buffers, in host memory."""

    def __init__(self, buffers: Callable[[], dict[int, torch.Tensor]]) -> None:
        self._buffers = buffers
        self._copies: dict[int, torch.Tensor] = {}

    def renew(self) -> None:
        if self.repair(after_spike=False):
            _warnings.warn(
                "buffers of the model, such as batch norm statistics, were not finite, and have "
                "got earlier values again"
            )
        buffers = self._buffers()
        for key, has_overflowed in zip(buffers, _have_overflowed([*buffers.values()]), strict=True):
            if not has_overflowed:
                self._copies[key] = buffers[key].to("cpu", copy=True)

    def repair(self, after_spike: bool) -> bool:
        """Restores the buffers that are spoiled, and returns whether any had overflowed."""
        pairs = [
            (buffer, self._copies[key])
            for key, buffer in self._buffers().items()
            if key in self._copies and buffer.shape == self._copies[key].shape
        ]
        buffers = [buffer for buffer, _ in pairs]
        overflows = _have_overflowed(buffers)
        if not (after_spike or any(overflows)):
            return False
        sizes = magnitudes(buffers)
        for (buffer, copy), size, has_overflowed in zip(pairs, sizes, overflows, strict=True):
            if has_overflowed or size > SPIKE_FACTOR * magnitudes([copy])[0]:
                buffer.copy_(copy)
        return any(overflows)
