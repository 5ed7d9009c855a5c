"""Keeps what a communication hook derives from DDP's buckets, which seldom change."""

import math
from typing import NamedTuple

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling import _engine
from starling._base import _torch_internals

# DDP replaces its buckets after its first backward pass, or under static_graph after its second.
_PASSES_BEFORE_REBUILD = 2


class Bucket(NamedTuple):
    """One of DDP's buckets."""

    gradients: torch.Tensor
    sizes: dict[int, int]  # of its tensors, by the id of their parameters
    tensors: _engine.FlatTensors
    # What the hook returns. It is complete from the start, since DDP reads the gradients only after
    # the hook of the last bucket, which waits for all means.
    mean: "torch.futures.Future[torch.Tensor]"


class Position(NamedTuple):
    """Where a bucket stands in its backward pass."""

    is_first: bool
    is_last: bool


def _shape_in_memory(parameter: torch.Tensor) -> list[int]:
    """DDP gives a gradient the strides of its parameter, such as those of channels_last."""
    axes = sorted(range(parameter.dim()), key=parameter.stride, reverse=True)
    is_dense = parameter.detach().permute(axes).is_contiguous()
    return [parameter.shape[axis] for axis in axes] if is_dense else [*parameter.shape]


def _describe(bucket: dist.GradBucket) -> Bucket:
    gradients = bucket.buffer()
    parameters = bucket.parameters()
    shapes = [*map(_shape_in_memory, parameters)]
    if sum(map(math.prod, shapes)) != gradients.numel():  # It has both parts of complex numbers.
        shapes = [[*shape[:-1], 2 * math.prod(shape[-1:])] for shape in shapes]
    sizes = dict(zip(map(id, parameters), map(math.prod, shapes), strict=True))
    mean: torch.futures.Future[torch.Tensor] = torch.futures.Future()
    mean.set_result(gradients)
    return Bucket(gradients, sizes, _engine.FlatTensors(shapes), mean)


class BucketSize(NamedTuple):
    """What the choice of a method needs to know of a bucket."""

    entries: int
    bytes: int


class BucketCache:
    """Holds the buckets of the latest backward pass, in their order."""

    def __init__(self) -> None:
        self._buckets: list[Bucket] = []
        self._passes = 0  # of the current DDP
        self._awaited = 0  # the parameters whose gradients its first pass has yet to bring
        # These two stand in for buckets that were released.
        self._sizes: list[BucketSize] = []
        self._norm = torch.zeros((), device="cpu")

    def follow(self, ddp: DistributedDataParallel) -> None:
        """Prepares for the buckets of a new DDP."""
        self._passes = 0
        self._awaited = _torch_internals.count_reduced_parameters(ddp)

    def find(self, bucket: dist.GradBucket) -> tuple[Bucket, Position]:
        if self._passes == 0:  # Under static_graph, all its buckets then have the index 0.
            self._buckets.append(_describe(bucket))
            self._awaited -= len(self._buckets[-1].sizes)
            is_last = bucket.is_last() or self._awaited == 0
            return self._buckets[-1], Position(len(self._buckets) == 1, is_last)
        index = bucket.index()
        if index >= len(self._buckets) or self._buckets[index].gradients is not bucket.buffer():
            self._buckets[index:] = [_describe(bucket)]
        return self._buckets[index], Position(index == 0, bucket.is_last())

    def end_pass(self) -> None:
        self._passes += 1
        if self._passes <= _PASSES_BEFORE_REBUILD:
            self.release()

    def release(self) -> None:
        """Lets DDP free its buckets before it allocates others."""
        self._sizes = self.dense_sizes()
        self._norm = self.dense_norm()
        self._buckets = []

    def _dense(self) -> list[torch.Tensor]:
        return [bucket.gradients for bucket in self._buckets if not bucket.gradients.is_sparse]

    def dense_sizes(self) -> list[BucketSize]:
        return [BucketSize(one.numel(), one.nbytes) for one in self._dense()] or self._sizes

    def dense_norm(self) -> torch.Tensor:
        """Returns the norm of the means that the latest pass has left."""
        dense = self._dense()
        return torch.nn.utils.get_total_norm(dense) if dense else self._norm
