"""Moves parameters into a flat buffer, as seldom as possible, and warns of stale aliases.

A tensor from state_dict() or detach() keeps a parameter's memory, and goes stale when that moves.
"""

import ctypes
import gc
import time
import weakref
from collections.abc import Iterable, Sequence
from typing import cast

import torch
from torch.multiprocessing.reductions import StorageWeakRef

from starling._base import _torch_internals, _warnings

_ATTEMPTS = 100
_POLL_SECONDS = 0.01
_TRIM_BYTES = 4 << 20

# The vectors' storages by address, for as long as any tensor lives in them.
_storages: "weakref.WeakValueDictionary[int, torch.UntypedStorage]" = weakref.WeakValueDictionary()


def _storage(tensor: torch.Tensor) -> "torch.UntypedStorage":
    if hasattr(tensor, "untyped_storage"):
        return tensor.untyped_storage()
    return cast("torch.UntypedStorage", tensor.storage())


def vector_for(params: Sequence[torch.Tensor], offsets: Sequence[int], size: int) -> torch.Tensor:
    """Returns the vector in which `params` lie at these offsets already, or else a new one."""
    first = params[0].data
    width = params[0].element_size()
    start = first.data_ptr()
    storage = _storages.get(start)
    places = zip(params, offsets, strict=True)
    if (
        storage is None
        or storage.nbytes() != size * width
        or any(p.data_ptr() != start + offset * width for p, offset in places)
    ):
        vector = first.new_zeros(size)
        _storages[vector.data_ptr()] = _storage(vector)  # An old torch forgets it at once.
        return vector
    vector = first.new_empty(0).set_(storage)
    for parameter, offset, end in zip(params, offsets, [*offsets[1:], size], strict=True):
        if offset + parameter.numel() < end:  # An earlier method may have written to the padding.
            vector[offset + parameter.numel() : end] = 0
    return vector


class HeapTrimmer:
    """Returns freed host memory to the system while tensors move into a flat vector.

    glibc keeps freed blocks of up to 32 MB, which no flat vector is small enough to reuse. Trimming
    stops once the vector is full, because later gradients do reuse them, and would pay for fresh
    pages.
    """

    def __init__(self, vector: torch.Tensor) -> None:
        self._remaining = vector.numel() if vector.device.type == "cpu" else 0
        self._freed_bytes = 0

    def add(self, moved: torch.Tensor) -> None:
        if self._remaining <= 0:
            return
        self._remaining -= moved.numel()
        self._freed_bytes += moved.numel() * moved.element_size()
        if self._freed_bytes >= _TRIM_BYTES:
            self._freed_bytes = 0
            ctypes.CDLL(None).malloc_trim(0)


class Relocation:
    """Tracks a move of parameters to new memory, and warns if the old memory is still in use.

    Construct it before the move, and call `end` after it.
    """

    def __init__(self, moving: Iterable[tuple[str, torch.Tensor]]) -> None:
        self._old_storages = [
            (name, StorageWeakRef(_storage(p)), p.data_ptr()) for name, p in moving
        ]

    def end(self, others: Sequence[torch.Tensor]) -> None:
        """`others` are the model's tensors that have not moved."""
        # They may share a storage with those that have, as after loading a file.
        others = [tensor for tensor in others if type(tensor.data) is torch.Tensor]
        shared = {StorageWeakRef(_storage(tensor)).cdata for tensor in others}
        watched = [(name, old) for name, old, _ in self._old_storages if old.cdata not in shared]
        for attempt in range(_ATTEMPTS):
            if all(old.expired() for _, old in watched):
                break
            # A thread of gloo keeps a tensor for a moment after its collective has ended.
            if attempt == _ATTEMPTS // 2:
                gc.collect()
            else:
                time.sleep(_POLL_SECONDS)
        if names := [name for name, old in watched if not old.expired()]:
            more = f" and {len(names) - 1} more parameters have" if len(names) > 1 else " has"
            _warnings.warn(
                f"{names[-1]}{more} moved to new memory, while another tensor still refers to the "
                "old one. Such a tensor, from state_dict(), detach() or a view, no longer follows "
                "the training; take it again after this line"
            )
        self._free_old_vectors(others)

    def _free_old_vectors(self, others: Sequence[torch.Tensor]) -> None:
        """Frees a vector that only a few parameters would keep alive."""
        for start, storage in list(_storages.items()):
            inside = range(start, start + storage.nbytes())
            if any(address in inside for *_, address in self._old_storages):
                for tensor in others:
                    if tensor.data_ptr() in inside and not _torch_internals.is_shared(tensor):
                        tensor.data = tensor.data.clone()
