"""Keeps what a communication hook derives from DDP's buckets, which seldom change."""

import math
from typing import NamedTuple

import torch
import torch.distributed as dist

from starling import _engine


class Bucket(NamedTuple):
    """One of DDP's buckets."""

    gradients: torch.Tensor
    sizes: dict[int, int]  # of its tensors, by the id of their parameters
    tensors: _engine.FlatTensors
    # What the hook returns. It is complete from the start, since DDP reads the gradients only after
    # the hook of the last bucket, which waits for all means.
    mean: "torch.futures.Future[torch.Tensor]"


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


class BucketCache:
    """Holds the buckets of the latest backward pass, in their order."""

    def __init__(self) -> None:
        self.buckets: list[Bucket] = []

    def find(self, bucket: dist.GradBucket) -> Bucket:
        index = bucket.index()
        if index < len(self.buckets) and self.buckets[index].gradients is bucket.buffer():
            return self.buckets[index]
        self.buckets[index:] = [_describe(bucket)]
        return self.buckets[-1]
