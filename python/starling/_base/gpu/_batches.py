"""Treats many small tensors in one launch."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TypeVar

import torch

from starling._base import _torch_internals

_T = TypeVar("_T")


def slabs(items: Iterable[_T], size_of: Callable[[_T], int], most: int) -> Iterator[list[_T]]:
    """Groups consecutive items up to a size of `most`. A larger item stays alone."""
    slab: list[_T] = []
    filled = 0
    for item in items:
        size = size_of(item)
        if slab and filled + size > most:
            yield slab
            slab = []
            filled = 0
        slab.append(item)
        filled += size
    if slab:
        yield slab


def copy_all(targets: Sequence[torch.Tensor], sources: Sequence[torch.Tensor]) -> None:
    """Copies tensors of equal shapes. Those on one GPU need a launch for each pair of types."""
    batches: dict[object, list[tuple[torch.Tensor, torch.Tensor]]] = {}
    for target, source in zip(targets, sources, strict=True):
        if target.device.type == "cpu" or target.device != source.device:
            target.copy_(source)
        elif target.numel():
            # One pair with other strides would make torch copy all of a batch one by one.
            is_dense = target.is_contiguous() and source.is_contiguous()
            key = target.dtype, source.dtype, is_dense
            batches.setdefault(key, []).append((target, source))
    for pairs in batches.values():
        _torch_internals.for_each("copy_", *map(list, zip(*pairs, strict=True)))


def upload(values: torch.Tensor, device: torch.device) -> torch.Tensor:
    """Copies from the host without waiting for the GPU. `values` may change at once."""
    if device.type != "cuda":
        return values.to(device)
    pinned = torch.empty(values.shape, dtype=values.dtype, device="cpu", pin_memory=True)
    return pinned.copy_(values).to(device, non_blocking=True)


class Download:
    """A copy to the host that begins without a wait."""

    def __init__(self, values: torch.Tensor) -> None:
        self._event = None
        if values.device.type == "cuda":
            self._values = torch.empty_like(values, device="cpu", pin_memory=True)
            self._values.copy_(values, non_blocking=True)
            self._event = torch.cuda.current_stream(values.device).record_event()
        else:
            self._values = values.cpu()

    def result(self) -> torch.Tensor:
        if self._event is not None and not self._event.query():
            self._event.synchronize()
        return self._values
