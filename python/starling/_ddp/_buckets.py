"""Keeps what a communication hook derives from DDP's buckets, which seldom change."""

from typing import NamedTuple

import torch
import torch.distributed as dist


class Bucket(NamedTuple):
    """One of DDP's buckets."""

    gradients: torch.Tensor
    sizes: list[int]  # of its tensors
    # What the hook returns. It is complete from the start, since DDP reads the gradients only after
    # the hook of the last bucket, which waits for all means.
    mean: "torch.futures.Future[torch.Tensor]"


def _describe(bucket: dist.GradBucket) -> Bucket:
    gradients = bucket.buffer()
    sizes = [parameter.numel() for parameter in bucket.parameters()]
    if sum(sizes) != gradients.numel():  # It has both parts of complex numbers.
        sizes = [2 * size for size in sizes]
    mean: torch.futures.Future[torch.Tensor] = torch.futures.Future()
    mean.set_result(gradients)
    return Bucket(gradients, sizes, mean)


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
