"""The memory of tensors and NumPy arrays as bytes, so that views of it stay views."""

import ctypes
import hashlib
from typing import Any

import numpy
import torch

from starling._plugins import _contents


class Storage:
    """The untyped memory behind a tensor or a NumPy array, which this object keeps alive.

    Its address may still change, when a tensor is resized.
    """

    def __init__(self, tensor: torch.Tensor) -> None:
        has_untyped = hasattr(tensor, "untyped_storage")  # since torch 2.0
        self._storage = tensor.untyped_storage() if has_untyped else tensor.storage().untyped()
        self.device = tensor.device

    @staticmethod
    def of(value: Any) -> "Storage | None":
        """Returns the allocation behind a dense tensor or a writable array of numbers."""
        while isinstance(value, numpy.ndarray):
            if not isinstance(value.base, numpy.ndarray | torch.Tensor):
                flags = value.flags
                if value.dtype.hasobject or not (flags.writeable and flags.forc and value.nbytes):
                    return None
                return Storage(torch.from_numpy(numpy.asarray(value).ravel("K").view(numpy.uint8)))
            value = value.base
        return Storage(value) if _contents.is_dense(value) else None

    @property
    def address(self) -> int:
        return int(self._storage.data_ptr())

    @property
    def size(self) -> int:
        return int(self._storage.nbytes())

    def holds(self, other: "Storage") -> bool:
        offset = other.address - self.address
        return self.device == other.device and 0 <= offset < offset + other.size <= self.size

    def view(self, dtype: torch.dtype, *geometry: Any) -> torch.Tensor:
        """Returns a tensor with this offset, shape and stride, or all bytes if there are none."""
        return torch.empty(0, dtype=dtype, device=self.device).set_(self._storage, *geometry)

    def read(self, step: int = 1) -> memoryview:
        """Returns every `step`-th byte. The result may alias the tensor's memory."""
        values = self.view(torch.uint8)[::step].cpu().contiguous()
        # Not numpy(), after which torch refuses to resize the storage.
        window = (ctypes.c_char * len(values)).from_address(values.data_ptr())
        vars(window)["owner"] = values
        return memoryview(window)

    def write(self, data: memoryview) -> None:
        if len(data) != self.size:
            self._storage.resize_(len(data))
        if len(data):
            self.view(torch.uint8).copy_(torch.frombuffer(bytearray(data), dtype=torch.uint8))

    def digest(self, step: int = 1) -> bytes:
        return hashlib.sha256(self.read(step)).digest() if self.size else b""
