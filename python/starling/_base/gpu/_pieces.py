"""Keeps temporaries of a model's size off the GPU."""

import mmap
from collections.abc import Mapping
from typing import Any

import torch

from starling._base import _nested

_ENTRIES = 1 << 20  # The rounding of checksums depends on it, and checkpoints store some.


def pieces(tensor: torch.Tensor, most: int | None = None) -> list[torch.Tensor]:
    """Splits along the first axes into views of up to `most` entries, in row-major order."""
    most = most or _ENTRIES
    if tensor.numel() <= most:
        return [tensor]
    if rows := most // tensor[0].numel():
        return list(tensor.split(rows))
    return [piece for row in tensor for piece in pieces(row, most)]


def zeros(size: int, dtype: torch.dtype, device: torch.device) -> torch.Tensor:
    """Returns a vector of zeros. A large one on the host takes memory only as it is written."""
    if device.type != "cpu" or size <= _ENTRIES:
        return torch.zeros(size, dtype=dtype, device=device)
    memory = mmap.mmap(-1, size * torch.finfo(dtype).bits // 8, mmap.MAP_PRIVATE)
    return torch.frombuffer(memory, dtype=dtype)


def _copy_mapping(value: object) -> _nested.Container | None:
    return dict(value.items()) if isinstance(value, Mapping) else None


def on_host(value: object, copy: bool = False) -> Any:
    """Returns nested dicts with their tensors in host memory."""

    def to_host(leaf: object) -> object:
        return leaf.to("cpu", copy=copy) if isinstance(leaf, torch.Tensor) else leaf

    return _nested.map_leaves(value, to_host, _copy_mapping)
