"""A lane's copy of its rows of the weights."""

import torch

from starling._base.gpu import _device


class LaneWeights:
    """A flat vector that can give its GPU memory to the activations between two outer steps."""

    def __init__(self, size: int, dtype: torch.dtype, device: torch.device) -> None:
        self._size = size
        self._dtype = dtype
        self._device = device
        self._vector: torch.Tensor | None = None

    def allocate(self, used: range) -> torch.Tensor:
        """Returns the vector. A new one has zeros in `used`, as its padding must."""
        if self._vector is None:
            with torch.inference_mode(False):  # An evaluation may ask first, and steps write to it.
                self._vector = torch.empty(self._size, dtype=self._dtype, device=self._device)
            self._vector[used.start : used.stop].zero_()
        return self._vector

    def vector(self) -> torch.Tensor:
        return self.allocate(range(self._size))

    def free_on_gpu(self) -> None:
        if _device.is_gpu(self._device):
            self._vector = None

    def move(self, device: torch.device) -> None:
        """Drops the values if the device changes."""
        if device != self._device:
            self._device = device
            self._vector = None
