"""The quantized all-reduce as a communication hook of a DDP that Starling has not made."""

import functools
import itertools
import weakref
from typing import TypeVar

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._base.gpu import _device
from starling._comm import _gloo_threads, _nodes
from starling._ddp._buckets import BucketCache
from starling._ddp._quantized import (
    BackwardPass,
    Codec,
    Messages,
    QuantizedAllReduce,
    RankPlacement,
    needs_exact_gradients,
)
from starling._method.plan._stages import WIDTHS
from starling._model._hooks import not_compiled
from starling._model._wrapper_optimizers import parameters_of

_T = TypeVar("_T")
_TAG = 0x57A2  # It keeps gloo from matching the script's own messages with ours.


class _GroupTransport:
    """Sends over DDP's own process group, with that group's timeout."""

    def __init__(self, group: "dist.ProcessGroup", is_gloo: bool) -> None:
        self._group = group
        self._is_gloo = is_gloo
        self._ranks = dist.get_process_group_ranks(group)
        self._handles = itertools.count()
        self._works: dict[int, list[dist.Work]] = {}

    def exchange(self, sends: Messages, receives: Messages) -> int:
        incoming, outgoing = (
            [(rank, _device.view(buffer)) for rank, buffer in messages]
            for messages in (receives, sends)
        )
        handle = next(self._handles)
        if self._is_gloo:
            self._works[handle] = _gloo_threads.post(self._group, incoming, outgoing, _TAG)
        else:
            operations = [
                dist.P2POp(post, message, self._ranks[rank], self._group)
                for post, messages in ((dist.irecv, incoming), (dist.isend, outgoing))
                for rank, message in messages
            ]
            self._works[handle] = dist.batch_isend_irecv(operations)
        return handle

    def wait(self, handle: int) -> None:
        for work in self._works.pop(handle):
            work.wait()

    def all_reduce(self, values: torch.Tensor) -> None:
        dist.all_reduce(values, group=self._group)


class _PlainHook:
    """The state of `average`."""

    def __init__(self, model: DistributedDataParallel, all_reduce: QuantizedAllReduce) -> None:
        self._model = weakref.ref(model)  # The collector cannot see into DDP's reducer.
        self._parameter_ids = {*map(id, model.parameters())}
        self._group = model.process_group
        self._all_reduce = all_reduce
        self._is_exact = False
        self._passes = 0
        self._passes_at_step = 0
        self._buckets = BucketCache()
        self._buckets.follow(model)

    def note_step(self, optimizer: torch.optim.Optimizer) -> None:
        if self._parameter_ids.isdisjoint(map(id, parameters_of(optimizer))):
            return
        self._is_exact |= needs_exact_gradients(optimizer)
        # Inside join() some processes make no steps, and all must agree on a step's first pass.
        if (model := self._model()) is not None and not _torch_internals.is_in_join(model):
            self._passes_at_step = self._passes

    @not_compiled
    def average(self, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
        found, position = self._buckets.find(bucket)
        processes = self._group.size()
        if found.gradients.is_sparse or self._is_exact:
            dist.all_reduce(found.gradients.div_(processes), group=self._group)
        else:
            is_further_pass = self._passes > self._passes_at_step
            self._all_reduce.start(found, BackwardPass(self._passes, 0), processes, is_further_pass)
        if position.is_last:
            self._all_reduce.finish()
            self._buckets.end_pass()
            self._passes += 1
        return found.mean


@functools.cache
def _hooks_of_process() -> weakref.WeakSet[_PlainHook]:
    """Returns the hooks that are told of every optimizer's step."""
    # This module must be importable with torch 1.13, which lacks the name.
    from torch.optim.optimizer import register_optimizer_step_pre_hook

    hooks: weakref.WeakSet[_PlainHook] = weakref.WeakSet()

    @not_compiled
    def before_step(optimizer: torch.optim.Optimizer, *_: object) -> None:
        for hook in hooks:
            hook.note_step(optimizer)

    register_optimizer_step_pre_hook(before_step)
    return hooks


def _gather(value: _T, group: "dist.ProcessGroup", device: torch.device) -> list[_T]:
    values = [value] * group.size()
    with _device.current(device):
        dist.all_gather_object(values, value, group)
    return values


def register_quantized_hook(model: DistributedDataParallel, bits: int = 4, seed: int = 0) -> None:
    """Makes a DDP send its gradients between nodes in a few bits each. All processes call it.

    Inside a node the sum is exact, unless the job has only one node. All processes get the same
    mean, and nothing needs to be saved. Sparse gradients, and those for LBFGS, are sent exactly.
    A copy or a pickle of the DDP has no hook, as with torch's own hooks.

    Args:
        model: A DistributedDataParallel that has no communication hook yet.
        bits: 8, 4, 3, 2 or 1. Below 4, a step makes less progress (docs/compression.md).
        seed: That of the random rotations. It must be equal in all processes.
    """
    if not isinstance(model, DistributedDataParallel):
        raise ConfigError(
            f"the hook is for torch's DistributedDataParallel, not for a {type(model).__name__}; "
            'give starling.DataParallel method="methods/quantized_allreduce"'
        )
    if type(bits) is not int or bits not in WIDTHS:
        raise ConfigError(f"bits must be 8, 4, 3, 2 or 1, not {bits!r}")
    if getattr(model, "skip_all_reduce_unused_params", False):
        raise ConfigError("the hook needs every bucket, so leave out skip_all_reduce_unused_params")
    if _torch_internals.compiles_reducer(model):
        raise ConfigError('the hook needs DDP\'s buckets, which "python_reducer" does not have')
    group = model.process_group
    device = _device.of(model)
    by_device = dict(one.split(":") for one in dist.get_backend_config(group).split(","))
    library = by_device.get(device.type)
    if _device.is_gpu(device) and library == "gloo":
        raise ConfigError("on GPUs the hook needs NCCL, since gloo sends only from the host")
    if len(set(settings := _gather((bits, seed), group, device))) > 1:
        raise ConfigError(f"the processes differ in their bits or their seed: {settings}")
    places = _gather(_nodes.ProcessLocation.of_process(), group, device)
    nodes = _nodes.ranks_by_node(dict(enumerate(places)))
    placement = RankPlacement(group.rank(), _nodes.index_by_rank(nodes), device)
    transport = _GroupTransport(group, is_gloo=library == "gloo")
    all_reduce = QuantizedAllReduce(Codec(bits), transport, placement, seed % 2**64)
    hook = _PlainHook(model, all_reduce)
    model.register_comm_hook(hook, _PlainHook.average)
    _torch_internals.leave_hook_out_of_copies(model)
    _hooks_of_process().add(hook)
