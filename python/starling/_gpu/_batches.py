"""Treats many small tensors in one launch."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TypeVar

import torch

from starling import _torch_internals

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


def multiply_rows(
    tensors: Sequence[tuple[int, int, int]], weights: torch.Tensor, values: torch.Tensor, most: int
) -> None:
    """Multiplies each row by its weight. `tensors` are their offsets, rows and elements."""
    by_tensor = zip(tensors, weights.split([rows for _, rows, _ in tensors]), strict=True)
    filled = [(offset, count, factors) for (offset, _, count), factors in by_tensor if count]
    for slab in slabs(filled, lambda tensor: tensor[1], most):
        first, count, factors = slab[0]
        if len(slab) == 1:
            rows = values[first : first + count].view(len(factors), -1)
            rows.mul_(upload(factors, values.device)[:, None])
            continue
        # A tensor's last row also takes the zeros behind it.
        ends = [offset for offset, _, _ in slab[1:]] + [slab[-1][0] + slab[-1][1]]
        widths = []
        for (offset, count, factors), end in zip(slab, ends, strict=True):
            widths.append(torch.full([len(factors)], count // len(factors), device="cpu"))
            widths[-1][-1] += end - offset - count
        on_gpu = upload(torch.cat([factors for _, _, factors in slab]), values.device)
        repeats = upload(torch.cat(widths).int(), values.device)
        values[first : ends[-1]] *= on_gpu.repeat_interleave(repeats, output_size=ends[-1] - first)
