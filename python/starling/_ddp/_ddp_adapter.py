"""Passes the buckets of torch's DistributedDataParallel to a GradientHook."""

import math
from collections.abc import Callable
from typing import NamedTuple

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling import _engine
from starling._base import _torch_internals
from starling._ddp._buckets import Bucket, Position
from starling._ddp._hook import GradientHook
from starling._model._hooks import not_compiled

# DDP replaces its buckets after its first backward pass, or under static_graph after its second.
_PASSES_BEFORE_REBUILD = 2


class _KnownBucket(NamedTuple):
    """What is derived from one of DDP's buckets, which seldom change."""

    bucket: Bucket
    # It is complete from the start, since DDP reads the gradients only after the hook of the last
    # bucket, which waits for all means.
    mean: "torch.futures.Future[torch.Tensor]"


def _shape_in_memory(parameter: torch.Tensor) -> list[int]:
    """DDP gives a gradient the strides of its parameter, such as those of channels_last."""
    axes = sorted(range(parameter.dim()), key=parameter.stride, reverse=True)
    is_dense = parameter.detach().permute(axes).is_contiguous()
    return [parameter.shape[axis] for axis in axes] if is_dense else [*parameter.shape]


def _describe(bucket: dist.GradBucket) -> _KnownBucket:
    gradients = bucket.buffer()
    parameters = bucket.parameters()
    shapes = [*map(_shape_in_memory, parameters)]
    if sum(map(math.prod, shapes)) != gradients.numel():  # It has both parts of complex numbers.
        shapes = [[*shape[:-1], 2 * math.prod(shape[-1:])] for shape in shapes]
    sizes = dict(zip(map(id, parameters), map(math.prod, shapes), strict=True))
    mean: torch.futures.Future[torch.Tensor] = torch.futures.Future()
    mean.set_result(gradients)
    return _KnownBucket(Bucket(gradients, sizes, _engine.FlatTensors(shapes)), mean)


class DdpAdapter:
    """The state of DDP's communication hook.

    The collector cannot see into DDP's reducer, so the callbacks must not keep the DDP alive.

    Args:
        hook: It averages the buckets.
        before_pass: All processes call it before a pass's first bucket, so it may communicate.
        on_error: It gets an error of either, before DDP does.
    """

    def __init__(
        self,
        hook: GradientHook,
        before_pass: Callable[[], None],
        on_error: Callable[[BaseException], None] | None = None,
    ) -> None:
        self._hook = hook
        self._before_pass = before_pass
        self._on_error = on_error
        self._known: list[_KnownBucket] = []  # of the latest pass, in their order
        self._passes = 0  # of the current DDP
        self._awaited = 0  # the parameters whose gradients its first pass has yet to bring
        self._released_norm = torch.zeros((), device="cpu")

    def attach(self, ddp: DistributedDataParallel) -> None:
        """Registers itself with a DDP that has no communication hook yet."""
        self._passes = 0
        self._awaited = _torch_internals.count_reduced_parameters(ddp)
        ddp.register_comm_hook(self, DdpAdapter.average)

    @not_compiled
    def average(self, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
        try:
            known, position = self._find(bucket)
            if position.is_first:
                self._before_pass()
            self._hook.average(known.bucket, position)
            if position.is_last:
                self._end_pass()
            return known.mean
        except BaseException as error:
            if self._on_error is not None:
                self._on_error(error)
            raise

    def _find(self, bucket: dist.GradBucket) -> tuple[_KnownBucket, Position]:
        known = self._known
        if self._passes == 0:  # Under static_graph, all its buckets then have the index 0.
            known.append(_describe(bucket))
            self._awaited -= len(known[-1].bucket.sizes)
            return known[-1], Position(len(known) == 1, bucket.is_last() or self._awaited == 0)
        index = bucket.index()
        if index >= len(known) or known[index].bucket.gradients is not bucket.buffer():
            known[index:] = [_describe(bucket)]
        return known[index], Position(index == 0, bucket.is_last())

    def _end_pass(self) -> None:
        self._passes += 1
        if self._passes <= _PASSES_BEFORE_REBUILD:
            self.release_buckets()
        # Inside join(), a process without batches calls the hook outside any backward pass.
        if self._hook.meter is not None and _torch_internals.running_node() is not None:
            self._hook.meter.time_reducer()

    def release_buckets(self) -> None:
        """Lets DDP free its buckets before it allocates others."""
        self._released_norm = self.dense_norm()
        self._known = []

    def dense_norm(self) -> torch.Tensor:
        """Returns the norm of the means that the latest pass has left."""
        dense = [one.bucket.gradients for one in self._known if not one.bucket.gradients.is_sparse]
        return torch.nn.utils.get_total_norm(dense) if dense else self._released_norm
