"""Passes the shards of HSDP's gradients to GradientHooks, in place of its all-reduce."""

import functools
import math
from collections.abc import Callable
from typing import TYPE_CHECKING, cast

import torch
import torch.distributed as dist

from starling import _engine
from starling._base import _torch_internals
from starling._base._torch_internals import FsdpUnit
from starling._base.gpu import _device
from starling._ddp._buckets import Bucket, Position
from starling._ddp._hook import GradientHook
from starling._ddp._transport import GroupTransport, Transport
from starling._model._hooks import not_compiled

if TYPE_CHECKING:
    from torch.distributed.fsdp import FSDPModule

_WHOLE_PASS = Position(is_first=True, is_last=True)


def replicated_units(model: torch.nn.Module) -> list[FsdpUnit]:
    """Returns the model's units of HSDP whose replicas lie within the first one's mesh."""
    units = [one for one in _torch_internals.fsdp_units(model) if len(one.ranks_by_replica) > 1]
    mesh = {rank for unit in units[:1] for replica in unit.ranks_by_replica for rank in replica}
    return [one for one in units if mesh.issuperset(dist.get_process_group_ranks(one.replicas))]


def shard_group_of(model: torch.nn.Module) -> "tuple[dist.ProcessGroup | None, bool]":
    """Returns the processes of this replica, and whether the model's mesh spans the job.

    There is no such group if fully_shard has not sharded the model, or has replicas of its own in
    only a part of the job.
    """
    units = _torch_internals.fsdp_units(model)
    replicas = units[0].ranks_by_replica if units else []
    spans_job = sum(map(len, replicas)) == dist.get_world_size()
    return units[0].shards if spans_job or len(replicas) == 1 else None, spans_job


class _UnitHook:
    """Averages one unit's shard. FSDP2 reads the mean as soon as its all-reduce has returned."""

    def __init__(self, hook: GradientHook) -> None:
        self.hook = hook
        self._shapes: list[torch.Size] = []
        self._tensors = _engine.FlatTensors([])
        self._sizes: dict[int, int] = {}

    def average(
        self,
        gradients: torch.Tensor,
        shapes: list[torch.Size],
        is_mean: bool,
        compute_stream: "torch.cuda.Stream | None",
    ) -> None:
        if shapes != self._shapes:  # Parameters without a gradient are left out.
            self._shapes = shapes
            self._tensors = _engine.FlatTensors([[*shape] for shape in shapes])
            self._sizes = dict(enumerate(map(math.prod, shapes)))
        hook = self.hook
        hook.set_divisor(hook.processes if is_mean else 1)
        hook.average(Bucket(gradients, self._sizes, self._tensors), _WHOLE_PASS, compute_stream)


class HsdpAdapter:
    """Gives each of a model's `units` a hook. All of their processes call `before_pass` together.

    FSDP2 does not say when a backward pass begins, so a unit's second all-reduce begins the next.
    Units without replicas of their own get the processes of `peers` as such. `on_error` gets an
    error of a hook before FSDP2 does.
    """

    def __init__(
        self,
        units: list[FsdpUnit],
        device: torch.device,
        before_pass: Callable[[], None],
        peers: Transport | None = None,
        on_error: Callable[[list[GradientHook], BaseException], None] | None = None,
    ) -> None:
        _torch_internals.require_hsdp()
        self._units = units
        self._before_pass = before_pass
        self._is_on_gpu = _device.is_gpu(device)
        self._averaged: set[_UnitHook] = set()  # in this pass
        self._has_own_replicas = peers is None
        self._on_error = on_error
        self.hooks: list[GradientHook] = []
        for unit in reversed(units):  # That is the usual order of the backward pass.
            if peers is None:
                transport = GroupTransport(unit.replicas, device)
                hook = GradientHook(transport, transport.start_step_mean, accumulates=False)
            else:
                hook = GradientHook(peers, accumulates=False)
            self.hooks.append(hook)
            unit.replace_all_reduce(functools.partial(self._all_reduce, _UnitHook(hook)))

    @property
    def has_unsent_gradients(self) -> bool:
        return any(unit.has_unsent_gradients for unit in self._units)

    def set_requires_all_reduce(self, is_required: bool) -> None:
        """Without it, each replica accumulates its own gradients, which stay sharded."""
        for unit in self._units:
            cast("FSDPModule", unit.module).set_requires_all_reduce(is_required, recurse=False)

    def detach(self) -> None:
        """Gives the units their own all-reduce again, if they had one."""
        for unit in self._units:
            unit.restore_all_reduce()

    @not_compiled
    def _all_reduce(
        self,
        unit: _UnitHook,
        tensor: torch.Tensor,
        group: object,
        op: "dist.ReduceOp",
        async_op: bool = False,
    ) -> None:
        shapes, stream = _torch_internals.running_fsdp_reduction()
        compute_stream = stream if self._is_on_gpu else None
        try:
            if unit in self._averaged or not self._averaged:
                self._averaged.clear()
                with _device.on_stream(compute_stream):
                    self._before_pass()
                if unit.hook.meter is not None:
                    unit.hook.meter.begin_pass()
            self._averaged.add(unit)
            is_mean = op == dist.ReduceOp.AVG or not self._has_own_replicas
            unit.average(tensor, shapes, is_mean, compute_stream)
        except BaseException as error:
            if self._on_error is not None:
                self._on_error(self.hooks, error)
            raise
