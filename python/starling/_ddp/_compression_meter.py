"""Measures what a compressed all-reduce saves in bytes, and how far its mean is off."""

import math
from collections.abc import Iterable
from typing import NamedTuple

import torch

_PASSES_PER_SAMPLE = 16
# One entry in so many is also summed exactly. That adds 0.7 % to a message of two bits.
_STRIDE = 2039
_LEAST_ENTRIES = 64  # of a bucket
_OFFSET_STEP = 7919  # Each sample takes other entries.


class Compression(NamedTuple):
    """The figures of all compressed passes. Bytes are those that leave one node."""

    compressed_node_bytes: float
    exact_node_bytes: float
    gradient_error: float | None


class CompressionMeter:
    """Follows one hook's compressed passes. All processes sample the same entries."""

    def __init__(self) -> None:
        self._sent_bytes = 0.0
        self._exact_bytes = 0.0
        self._passes = 0
        self._views: list[torch.Tensor] = []  # of the buckets
        self._copies: list[torch.Tensor] = []
        self._squares: torch.Tensor | None = None  # of the errors, and of the exact means

    def add_bucket(self, gradients: torch.Tensor, sent_bytes: float, exact_bytes: float) -> None:
        """Takes this process's own gradients, before they are compressed."""
        self._sent_bytes += sent_bytes
        self._exact_bytes += exact_bytes
        samples, rest = divmod(self._passes, _PASSES_PER_SAMPLE)
        if rest == 0:
            stride = min(len(gradients) // _LEAST_ENTRIES | 1, _STRIDE)
            self._views.append(gradients[samples * _OFFSET_STEP % stride :: stride])
            self._copies.append(self._views[-1].to(torch.float32, copy=True))

    def take_sample(self) -> torch.Tensor | None:
        """Returns the entries to sum exactly, if this pass has a sample."""
        sample = torch.cat(self._copies) if self._copies else None
        self._copies.clear()
        return sample

    def end_pass(self, summed_sample: torch.Tensor | None, divisor: int) -> None:
        """Compares with the buckets' means. Entries that are not finite do not count."""
        self._passes += 1
        if summed_sample is None:
            return
        exact = summed_sample.double() / divisor
        error = torch.cat([view.double() for view in self._views]) - exact
        self._views.clear()
        squares = torch.where(error.isfinite(), torch.stack([error, exact]), 0).square().sum(1)
        self._squares = squares if self._squares is None else self._squares + squares

    @staticmethod
    def total(meters: Iterable["CompressionMeter"], shards: int) -> Compression | None:
        """Returns None if no pass was compressed. `meters` have seen one of a node's `shards`."""
        used = [meter for meter in meters if meter._squares is not None]
        if not used:
            return None
        by_meter = [meter._squares.tolist() for meter in used if meter._squares is not None]
        errors, exact = map(sum, zip(*by_meter, strict=True))
        return Compression(
            compressed_node_bytes=shards * sum(meter._sent_bytes for meter in used),
            exact_node_bytes=shards * sum(meter._exact_bytes for meter in used),
            gradient_error=math.sqrt(errors / exact) if exact else None,
        )
