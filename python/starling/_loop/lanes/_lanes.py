"""Runs the outer step in lanes, each with an engine of its own.

Lane i of n has the rows that FSDP2 would give to process i of n. A process may have several lanes
or none. Its own engine, the home, makes the local steps and holds the method's state for what the
process holds of the model. So checkpoints do not depend on the lanes.
"""

import functools
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch

from starling import _engine
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._store_group import StoreIntraWorkerGroup
from starling._comm._worker_mesh import WorkerMesh
from starling._engine_callbacks import Transport
from starling._gpu import _device
from starling._loop.lanes._exchange_layout import ExchangeLayout, LanePlan
from starling._loop.lanes._executor import LaneExecutor
from starling._loop.lanes._pending_outer_step import PendingOuterStep
from starling._loop.model._parameters import is_channels_last, local
from starling._loop.model._shard_layout import Rows, broadcast_rows, rows_of
from starling._loop.plan import _engine_state
from starling._loop.plan._loop_plan import Plan

_Tensors = Mapping[torch.Tensor, torch.Tensor]  # by parameter
_Sides = tuple[_Tensors, _Tensors, list[_Tensors]]  # the arguments of a push or a pull


class LocalLane:
    """A lane of this process."""

    engine: _engine.LoopWorker

    def __init__(self, lane: LanePlan, count: int, process_plan: Plan) -> None:
        self.plan, self._count, self._worker = lane, count, process_plan.worker
        size, like = lane.facts.bucket_ends[-1], process_plan.parameters
        # With offload the engine only copies x, so that can rest on the host too.
        place: Any = {"dtype": like.dtype, "device": "cpu" if lane.facts.offloads else like.device}
        self.x = x = torch.zeros(size, **place)
        self._g = g = functools.cache(lambda: torch.empty(size, **place))
        if process_plan.on_gpu:
            self._addresses = [_device.lend(size * x.element_size(), get) for get in (lambda: x, g)]
        else:
            self._addresses = [x.data_ptr(), g().data_ptr()]
        self.frozen: dict[torch.Tensor, torch.Tensor] = {}
        self._earlier_bytes = 0

    def connect(
        self,
        peers: Transport | _engine.LoopMembers,
        sum_over_lanes: Callable[[float, float | None], tuple[float, float]],
    ) -> None:
        self.peers, self._sum = peers, sum_over_lanes
        self._start()

    @property
    def members(self) -> _engine.LoopMembers:
        assert isinstance(self.peers, _engine.LoopMembers), "the workers are a fixed group"
        return self.peers

    def _start(self) -> None:
        x, g = self._addresses
        self.engine = _engine.LoopWorker(
            self.plan.of_engine, self._worker, x, g, self.peers, lambda *_: None, self._sum, None
        )
        self.engine.set_lrs([1.0])

    def restart(self) -> None:
        self._earlier_bytes = self.bytes_sent
        del self.engine  # first, so that its memory is free
        self._start()

    @property
    def bytes_sent(self) -> int:
        return self._earlier_bytes + self.engine.bytes_sent()

    def rows(self, parameter: torch.Tensor) -> range:
        return rows_of(parameter, self.plan.number, self._count)

    def cut(self, vector: torch.Tensor) -> _Tensors:
        parts = {}
        for one, at in zip(self.plan.params, self.plan.facts.offsets, strict=True):
            shape = torch.Size([len(self.rows(one)), *one.shape[1:]])
            flat, own = vector[at : at + shape.numel()], local(one)
            if is_channels_last(own):
                parts[one] = flat.view(shape[0], *shape[2:], shape[1]).movedim(-1, 1)
            else:
                parts[one] = flat.view(shape)
        return parts

    def close(self) -> None:
        for name in "engine", "peers", "_sum":
            vars(self).pop(name, None)
        for address in self._addresses:
            _device.free(address)


class Lanes:
    """All of a worker's processes make each call, but for `drain`, and `push_state` under DDP."""

    def __init__(
        self, mesh: WorkerMesh, plan: Plan, exchange_layout: ExchangeLayout, has_gloo: bool
    ) -> None:
        def on_host() -> IntraWorkerGroup:
            return (
                IntraWorkerGroup.on_host(mesh)
                if has_gloo
                else StoreIntraWorkerGroup(mesh, plan.facts.timeout)
            )

        self._parameters, self._shard_layout, self._all = (
            plan.parameters,
            exchange_layout.shard_layout,
            exchange_layout.lanes,
        )
        device, count = plan.parameters.device, len(self._all)
        self.own = [
            LocalLane(one, count, plan) for one in self._all if one.owner == mesh.rank_in_worker
        ]
        self.leave_some_idle = count < exchange_layout.shard_layout.processes
        self.executor = LaneExecutor(on_host(), len(self.own), device)
        self._intra_group = IntraWorkerGroup.of_script(exchange_layout.shard_layout.group, device)
        self._pending_step = (
            PendingOuterStep(mesh, on_host(), device) if plan.facts.stays_in_flight else None
        )
        self._tokens = 0.0

    def connect(self, peers: Sequence[Transport | _engine.LoopMembers]) -> None:
        for index, (lane, own) in enumerate(zip(self.own, peers, strict=True)):
            lane.connect(own, functools.partial(self._sum, index))

    def _sum(self, index: int, squares: float, _: float | None) -> tuple[float, float]:
        return self.executor.sum(index, squares), self._tokens

    def run(self, job: Callable[[LocalLane], Any], gathers: bool = True) -> list[Any]:
        if self._pending_step:  # A lane must not wait for a process that waits for a landing.
            self.executor.intra_group.any(False)
        return self.executor.run(lambda index: job(self.own[index]), gathers)

    def _push(self, like: _Tensors, held: _Tensors, parts: list[_Tensors]) -> None:
        """Fills each own lane's `parts`. `like` has the whole shapes, and the types to send."""
        shard_layout, pairs = self._shard_layout, list(zip(self.own, parts, strict=True))
        for one in like:
            targets = [Rows(lane.rows(one), part.get(one)) for lane, part in pairs]
            for source in range(shard_layout.shards):
                rows = Rows(shard_layout.rows(one, source), held.get(one))
                intra_group = (
                    self._intra_group if shard_layout.shards > 1 else IntraWorkerGroup(None)
                )
                broadcast_rows(intra_group, source, rows, like[one], targets)

    def _pull(
        self,
        like: _Tensors,
        held: _Tensors,
        parts: list[_Tensors],
        via: IntraWorkerGroup | None = None,
    ) -> None:
        own = {lane.plan.number: part for lane, part in zip(self.own, parts, strict=True)}
        for one in like:
            target = Rows(self._shard_layout.rows(one, self._shard_layout.rank), held.get(one))
            for lane in self._all:
                values = own.get(lane.number, {}).get(one)
                rows = Rows(rows_of(one, lane.number, len(self._all)), values)
                broadcast_rows(via or self._intra_group, lane.owner, rows, like[one], [target])

    def _of_model(self, frozen: bool) -> _Sides:
        params = self._parameters.frozen() if frozen else self._parameters.of_worker
        parts = [lane.frozen if frozen else lane.cut(lane.x) for lane in self.own]
        return {p: p for p in params}, {p: local(p) for p in params}, parts

    def push_weights(self) -> None:
        self._push(*self._of_model(frozen=False))

    def pull_weights(self, frozen: bool = False) -> None:
        self._pull(*self._of_model(frozen))
        self._parameters.read()

    def push_frozen(self) -> None:
        """A lane hands them to a joiner at any time, so it keeps a copy of other shards' rows."""
        for one in self._parameters.frozen():
            for lane in self.own:
                rows = lane.rows(one)
                if self._shard_layout.shards == 1:
                    lane.frozen[one] = Rows(rows_of(one, 0, 1), local(one)).cut(rows)
                else:
                    shape = len(rows), *one.shape[1:]
                    lane.frozen[one] = torch.empty(shape, dtype=one.dtype, device="cpu")
        if self._shard_layout.shards > 1:
            self._push(*self._of_model(frozen=True))

    def _state(self, local_engine: _engine.LoopWorker) -> list[Any]:
        """Returns each of the algorithm's tensors, first the home's and then the own lanes'."""
        states = [*map(_engine_state.entries, [local_engine, *(lane.engine for lane in self.own)])]
        return [[state[name] for state in states] for name in _engine_state.others(states[0], ())]

    def _of_vector(self, held: torch.Tensor, lanes: list[torch.Tensor]) -> _Sides:
        parameters = self._parameters
        return (
            {
                p: torch.empty(p.shape, dtype=held.dtype, device="meta")
                for p in parameters.of_worker
            },
            dict(zip(parameters.params, parameters.cut(held), strict=True)),
            [lane.cut(vector) for lane, vector in zip(self.own, lanes, strict=True)],
        )

    def push_state(self, local_engine: _engine.LoopWorker) -> None:
        """Gives the lanes the home's state."""
        for whole, *parts in self._state(local_engine):
            if whole.is_floating_point():
                self._push(*self._of_vector(whole, parts))
            else:
                for counter in parts:
                    counter.copy_(whole)

    def pull_state(
        self, local_engine: _engine.LoopWorker, via: IntraWorkerGroup | None = None
    ) -> None:
        for whole, *parts in self._state(local_engine):
            if whole.is_floating_point():
                self._pull(*self._of_vector(whole, parts), via=via)
            else:
                (via or self.executor.intra_group).broadcast(whole.copy_([whole, *parts][-1]), 0)

    def begin_outer_step(self, tokens: float = 0) -> None:
        """Precedes work that changes the lanes' state."""
        self._tokens = sum(self.executor.intra_group.gather(tokens))
        if self._pending_step is not None:
            self._pending_step.end()

    def leave_in_flight(self, local_engine: _engine.LoopWorker) -> None:
        def drain(intra_group: IntraWorkerGroup) -> None:
            with self.executor.lock:
                for lane in self.own:
                    lane.engine.quiesce()
                self.pull_state(local_engine, intra_group)

        assert self._pending_step is not None
        self._pending_step.begin(drain)

    def drain(self) -> None:
        """Brings the home up to date with what is in flight."""
        if self._pending_step is not None:
            self._pending_step.drain()

    def average(self, of_lane: Callable[[LocalLane], None]) -> None:
        """Replaces the model's weights by what `of_lane` makes of each lane's x."""
        # A joiner of eager DiLoCo gets x as the last mixing has left it.
        kept = [(lane.x, lane.x.to("cpu", copy=True)) for lane in self.own if self._pending_step]
        self.push_weights()
        self.run(of_lane)
        self.pull_weights()
        for x, values in kept:
            x.copy_(values)

    def abort(self, wait: bool = False) -> None:
        if self._pending_step is not None:
            self._pending_step.close(wait)
        self.executor.intra_group.close(wait)

    def close(self, wait: bool) -> None:
        self.abort(wait)
        self.executor.close()
        with self.executor.lock:
            for lane in self.own:
                lane.close()
