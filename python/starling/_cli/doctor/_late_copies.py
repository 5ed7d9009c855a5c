"""Keeps the GPU behind the host, as a large model does, whenever pinned memory is copied."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import torch
from torch.overrides import TorchFunctionMode

_DELAY_SECONDS = 0.005
_WIDTHS = (64, 128, 256, 512, 1024, 2048, 4096, 8192)


def _slow_matrix(device: torch.device) -> torch.Tensor:
    """Returns a matrix whose square keeps this GPU busy for the delay."""
    for width in _WIDTHS:
        matrix = torch.ones(width, width, device=device)
        torch.mm(matrix, matrix)  # The first product loads a kernel.
        torch.cuda.synchronize(device)
        begin = time.perf_counter()
        torch.mm(matrix, matrix)
        torch.cuda.synchronize(device)
        if time.perf_counter() - begin >= _DELAY_SECONDS:
            break
    return matrix


def _tensors_in(values: Iterable[object]) -> Iterator[torch.Tensor]:
    for value in values:
        if isinstance(value, torch.Tensor):
            yield value
        elif isinstance(value, list | tuple):
            yield from _tensors_in(value)


def _has_pinned(values: Iterable[object]) -> bool:
    return any(tensor.is_pinned() for tensor in _tensors_in(values))


def _has_pinned_message(values: Iterable[object]) -> bool:
    """Norms and row weights are pinned too, but only messages are bytes."""
    return _has_pinned(tensor for tensor in _tensors_in(values) if tensor.dtype == torch.uint8)


class LateCopies(TorchFunctionMode):
    """Queues a slow kernel before each non-blocking copy of pinned memory in this thread.

    A host that used a message without waiting for its copy would then find the previous one.
    """

    def __init__(self, device: torch.device) -> None:
        super().__init__()
        self._matrix = _slow_matrix(device)
        self.copies_to_host = 0  # These two count only messages.
        self.copies_to_gpu = 0

    def __torch_function__(
        self,
        func: Callable[..., Any],
        types: object,
        args: Sequence[object] = (),
        kwargs: Mapping[str, object] | None = None,
    ) -> Any:
        options = kwargs or {}
        if options.get("non_blocking") and _has_pinned(args):
            first_source = 0 if func.__name__ == "to" else 1  # A copy has its target first.
            self.copies_to_host += _has_pinned_message(args[:first_source])
            self.copies_to_gpu += _has_pinned_message(args[first_source:])
            torch.mm(self._matrix, self._matrix)
        return func(*args, **options)
