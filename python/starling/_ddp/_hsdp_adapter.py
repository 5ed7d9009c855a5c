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
from starling._ddp._transport import GroupTransport
from starling._model._hooks import not_compiled

if TYPE_CHECKING:
    from torch.distributed.fsdp import FSDPModule

_WHOLE_PASS = Position(is_first=True, is_last=True)


def replicated_units(model: torch.nn.Module) -> list[FsdpUnit]:
    """Returns the model's units of HSDP whose replicas lie within the first one's mesh."""
    units = [one for one in _torch_internals.fsdp_units(model) if len(one.ranks_by_replica) > 1]
    mesh = {rank for unit in units[:1] for replica in unit.ranks_by_replica for rank in replica}
    return [one for one in units if mesh.issuperset(dist.get_process_group_ranks(one.replicas))]


def shard_group_of(model: torch.nn.Module) -> "dist.ProcessGroup | None":
    """Returns the processes of this replica, if fully_shard has spread the model over the job."""
    units = _torch_internals.fsdp_units(model)
    if not units or sum(map(len, units[0].ranks_by_replica)) != dist.get_world_size():
        return None
    return units[0].shards


class _UnitHook:
    """Averages one unit's shard. FSDP2 reads the mean as soon as its all-reduce has returned."""

    def __init__(self, transport: GroupTransport) -> None:
        replicas = transport.group.size()
        self.hook = GradientHook(transport, replicas, transport.start_step_mean, accumulates=False)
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
    """

    def __init__(
        self, units: list[FsdpUnit], device: torch.device, before_pass: Callable[[], None]
    ) -> None:
        _torch_internals.require_hsdp()
        self._units = units
        self._before_pass = before_pass
        self._is_on_gpu = _device.is_gpu(device)
        self._averaged: set[_UnitHook] = set()  # in this pass
        self.hooks: dict[GradientHook, dist.ProcessGroup] = {}
        for unit in reversed(units):  # That is the usual order of the backward pass.
            of_unit = _UnitHook(GroupTransport(unit.replicas, device))
            self.hooks[of_unit.hook] = unit.replicas
            unit.replace_all_reduce(functools.partial(self._all_reduce, of_unit))

    def set_requires_all_reduce(self, is_required: bool) -> None:
        """Without it, each replica accumulates its own gradients, which stay sharded."""
        for unit in self._units:
            cast("FSDPModule", unit.module).set_requires_all_reduce(is_required, recurse=False)

    def detach(self) -> None:
        """Gives the units HSDP's own all-reduce again."""
        for unit in self._units:
            unit.restore_all_reduce()

    @not_compiled
    def _all_reduce(
        self,
        unit: _UnitHook,
        tensor: torch.Tensor,
        group: "dist.ProcessGroup",
        op: "dist.ReduceOp",
        async_op: bool = False,
    ) -> None:
        shapes, stream = _torch_internals.running_fsdp_reduction()
        compute_stream = stream if self._is_on_gpu else None
        if unit in self._averaged or not self._averaged:
            self._averaged.clear()
            with _device.on_stream(compute_stream):
                self._before_pass()
            if unit.hook.meter is not None:
                unit.hook.meter.begin_pass()
        self._averaged.add(unit)
        unit.average(tensor, shapes, op == dist.ReduceOp.AVG, compute_stream)
