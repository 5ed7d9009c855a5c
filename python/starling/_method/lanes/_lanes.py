"""Runs the outer step in lanes, each with an engine of its own.

Lane i of n has the rows that FSDP2 would give to process i of n. A process may have several lanes
or none. Its local engine makes the local steps. An OuterState mirrors the method's state for the
process's part of the model, so checkpoints do not depend on the lanes.
"""

import functools
import weakref
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple, TypeVar, cast

import torch

from starling import _engine
from starling._base._engine_callbacks import Transport
from starling._base.gpu import _batches, _device
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._node_memory import NodeMemory
from starling._comm._worker_mesh import WorkerMesh
from starling._method._shard_layout import Rows, rows_of
from starling._method.lanes._exchange_layout import ExchangeLayout, LanePlan
from starling._method.lanes._executor import LaneExecutor
from starling._method.lanes._lane_weights import LaneWeights
from starling._method.lanes._outer_state import OuterState
from starling._method.lanes._pending_outer_step import PendingOuterStep
from starling._method.lanes._row_exchange import Transfer, copy_rows, exchange_rows
from starling._method.plan import _engine_state
from starling._method.plan._loop_plan import Plan
from starling._model import _row_squares
from starling._model._parameters import is_channels_last, local

_Tensors = Mapping[torch.Tensor, torch.Tensor]  # by parameter
_Fragments = Sequence[range] | None  # elements of each lane of the worker; None for all
_T = TypeVar("_T")
# Returns the row squares of some rows of this process's shard, for each of some parameters.
MeasureRows = Callable[[Sequence[tuple[torch.Tensor, range]]], list[torch.Tensor]]


class _TensorViews(NamedTuple):
    """The source and target of a resharding between a process's tensors and its lanes' rows."""

    like: _Tensors  # the unsharded shapes, and the dtypes to send
    held: _Tensors  # this process's shards or replicas
    parts: list[_Tensors]  # the rows of each local lane


def _hull(*ranges: range) -> range:
    filled = [one for one in ranges if one] or [range(0)]
    return range(min(one.start for one in filled), max(one.stop for one in filled))


class LocalLane:
    """A lane that this process owns, with its flat buffers and its engine."""

    engine: _engine.LoopWorker

    def __init__(self, lane: LanePlan, count: int, process_plan: Plan) -> None:
        self.plan = lane
        self._count = count
        self._worker = process_plan.worker
        self._may_move_state = process_plan.may_move_state
        size = lane.facts.bucket_ends[-1]
        parameters = process_plan.parameters
        # With offload the engine only copies x, so x can stay on the host too.
        device = torch.device("cpu") if lane.facts.offloads else parameters.device
        dtype = parameters.dtype
        self.weights = LaneWeights(size, dtype, device)
        x = self.x
        g = functools.cache(lambda: torch.empty(size, dtype=dtype, device=device))
        self._g = g
        if process_plan.on_gpu:
            self._addresses = [
                _device.register_provider(size * x.element_size(), get)
                for get in (self.weights.vector, g)
            ]
        else:
            self._addresses = [x.data_ptr(), g().data_ptr()]
        self.frozen: dict[torch.Tensor, torch.Tensor] = {}
        self._earlier_bytes = 0
        self.elements = range(size)
        self.changed = self.elements  # where its state may differ from the OuterState

    @property
    def x(self) -> torch.Tensor:
        return self.weights.vector()

    def mark_changed(self, elements: range) -> None:
        self.changed = _hull(self.changed, elements)

    def mark_pulled(self) -> None:
        self.changed = range(0)

    def drain(self) -> None:
        """Completes the exchange in flight, on the host if the state can move there.

        A kernel may have to wait for the script's barrier, as does an allocation that releases
        cached blocks. The next turn moves the state back.
        """
        if self._may_move_state and (control := self.engine.stream_control()):
            control.move_state(False)
        self.engine.quiesce()

    def connect(
        self,
        peers: Transport | _engine.LoopMembers,
        sum_over_lanes: Callable[[float, float | None], tuple[float, float]],
    ) -> None:
        self.peers = peers
        self._sum = sum_over_lanes
        self._start()

    @property
    def members(self) -> _engine.LoopMembers:
        assert isinstance(self.peers, _engine.LoopMembers), "the workers are a fixed group"
        return self.peers

    def _start(self) -> None:
        x, g = self._addresses
        add_up = weakref.proxy(self._sum)  # The collector cannot see into the engine.
        self.engine = _engine.LoopWorker(
            self.plan.engine_plan, self._worker, x, g, self.peers, lambda *_: None, add_up, None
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

    def views_of(self, vector: torch.Tensor) -> _Tensors:
        """Splits a flat buffer into views of this lane's rows of each parameter."""
        parts = {}
        for parameter, offset in zip(self.plan.params, self.plan.facts.offsets, strict=True):
            shape = torch.Size([len(self.rows(parameter)), *parameter.shape[1:]])
            flat = vector[offset : offset + shape.numel()]
            shard = local(parameter)
            if is_channels_last(shard):
                parts[parameter] = flat.view(shape[0], *shape[2:], shape[1]).movedim(-1, 1)
            else:
                parts[parameter] = flat.view(shape)
        return parts

    def split_by_row(self, vector: torch.Tensor) -> _Tensors:
        """Splits a vector with one number for each of this lane's rows, by parameter."""
        counts = [len(self.rows(parameter)) for parameter in self.plan.params]
        return dict(zip(self.plan.params, vector.split(counts), strict=True))

    def close(self) -> None:
        for name in "engine", "peers", "_sum":
            vars(self).pop(name, None)
        for address in self._addresses:
            _device.free(address)


class Lanes:
    """A process's lanes, and the copying of weights and state to them (push) and back (pull).

    All calls are collective within the worker, except `start`, `drain`, and `push_state` under DDP.
    """

    def __init__(self, mesh: WorkerMesh, plan: Plan, exchange_layout: ExchangeLayout) -> None:
        def new_host_group() -> IntraWorkerGroup:
            return IntraWorkerGroup.on_host(mesh, plan.facts.timeout)

        self._parameters = plan.parameters
        self._shard_layout = exchange_layout.shard_layout
        self._lane_plans = exchange_layout.lanes
        device = plan.parameters.device
        count = len(self._lane_plans)
        self.local = [
            LocalLane(lane_plan, count, plan)
            for lane_plan in self._lane_plans
            if lane_plan.owner == mesh.rank_in_worker
        ]
        self.has_idle_processes = count < exchange_layout.shard_layout.processes
        self.executor = LaneExecutor(new_host_group(), len(self.local), device)
        self._intra_group = IntraWorkerGroup.from_script_group(
            exchange_layout.shard_layout.group, device
        )
        self._pending_step: PendingOuterStep | None = None
        if plan.facts.stays_in_flight:
            self._pending_step = PendingOuterStep(mesh, new_host_group(), device)
        self._tokens = 0.0
        self._offsets = [
            dict(zip(lane.params, lane.facts.offsets, strict=True)) for lane in self._lane_plans
        ]
        memory = None
        if self._shard_layout.replicas is not None:
            memory = NodeMemory(self.executor.intra_group)
            plan.parameters.share_copies_by(memory.snapshot)
        # The lanes of overlapped_diloco update it so rarely that it need not take the GPUs' memory.
        is_on_host = plan.facts.offloads or plan.facts.keeps_local_steps
        self.state = OuterState(plan.parameters, is_on_host, memory)

    def start(self, local_engine: _engine.LoopWorker) -> None:
        self.state.start(local_engine)
        self._mark_all_changed()

    def _mark_all_changed(self) -> None:
        for lane in self.local:
            lane.mark_changed(lane.elements)

    def connect(self, peers: Sequence[Transport | _engine.LoopMembers]) -> None:
        for index, (lane, lane_peers) in enumerate(zip(self.local, peers, strict=True)):
            lane.connect(lane_peers, functools.partial(self._sum, index))

    def _sum(self, index: int, squares: float, _: float | None) -> tuple[float, float]:
        return self.executor.sum(index, squares), self._tokens

    def run(self, job: Callable[[LocalLane], _T], gathers: bool = True) -> list[_T]:
        if self._pending_step:
            # Barrier first: another rank may be draining the pending outer step for a checkpoint,
            # which needs our lock.
            self.executor.intra_group.any(False)
        return self.executor.run(lambda index: job(self.local[index]), gathers)

    def gather(self, of_local: list[_T], via: IntraWorkerGroup | None = None) -> list[_T]:
        """Takes a value for each local lane, and returns those of all lanes."""
        by_process = (via or self.executor.intra_group).gather(of_local)
        return [value for values in by_process for value in values]

    def _rows(self, parameter: torch.Tensor, lane: int, fragments: _Fragments) -> range:
        """Returns the rows of a parameter that lie in a lane's fragment."""
        rows = rows_of(parameter, lane, len(self._lane_plans))
        if fragments is None or not rows:
            return rows
        offset = self._offsets[lane][parameter]
        return _row_squares.rows_within(fragments[lane], offset, parameter, rows)

    def _local_rows(
        self, views: _TensorViews, parameter: torch.Tensor, fragments: _Fragments
    ) -> dict[int, Rows]:
        """Returns by local lane its fragment of a parameter."""
        found = {}
        for lane, part in zip(self.local, views.parts, strict=True):
            number = lane.plan.number
            rows = Rows(lane.rows(parameter), part.get(parameter))
            found[number] = rows.within(self._rows(parameter, number, fragments))
        return found

    def _push(self, views: _TensorViews, fragments: _Fragments = None) -> None:
        """Copies rows from the processes that hold them into the local lanes."""
        shard_layout = self._shard_layout
        intra_group = self._intra_group if shard_layout.shards > 1 else IntraWorkerGroup(None)
        transfers = []
        for parameter, like in views.like.items():
            targets = [*self._local_rows(views, parameter, fragments).values()]
            needed = _hull(
                *(self._rows(parameter, lane.number, fragments) for lane in self._lane_plans)
            )
            for source in range(shard_layout.shards):
                values = views.held.get(parameter) if source == intra_group.rank else None
                rows = Rows(shard_layout.rows(parameter, source), values)
                transfers.append(Transfer(source, rows.within(needed), like, targets))
        exchange_rows(intra_group, transfers)

    def _pull(
        self, views: _TensorViews, fragments: _Fragments, via: IntraWorkerGroup | None = None
    ) -> None:
        """Copies the rows of all lanes into the tensors that this process holds."""
        shard_layout = self._shard_layout
        transfers = []
        for parameter, like in views.like.items():
            targets = []
            if parameter in views.held:
                numbers = shard_layout.rows(parameter, shard_layout.rank)
                targets.append(Rows(numbers, views.held[parameter]))
            local_rows = self._local_rows(views, parameter, fragments)
            for lane in self._lane_plans:
                elsewhere = Rows(self._rows(parameter, lane.number, fragments), None)
                rows = local_rows.get(lane.number, elsewhere)
                transfers.append(Transfer(lane.owner, rows, like, targets))
        exchange_rows(via or self._intra_group, transfers)

    def _pull_local(self, views: _TensorViews, fragments: _Fragments) -> None:
        """Copies the rows of the local lanes into whole tensors that all processes share."""
        copy_rows(
            (Rows(rows_of(parameter, 0, 1), values), rows)
            for parameter, values in views.held.items()
            for rows in self._local_rows(views, parameter, fragments).values()
        )

    def _model_views(self, frozen: bool) -> _TensorViews:
        params = self._parameters.frozen() if frozen else self._parameters.of_worker
        parts = [lane.frozen if frozen else lane.views_of(lane.x) for lane in self.local]
        return _TensorViews({p: p for p in params}, {p: local(p) for p in params}, parts)

    def push_weights(self, fragments: _Fragments = None) -> None:
        self._push(self._model_views(frozen=False), fragments)

    def pull_weights(self, fragments: _Fragments = None, frozen: bool = False) -> None:
        self._pull(self._model_views(frozen), fragments)
        self._parameters.read()

    def _like_rows(self, params: Iterable[torch.Tensor]) -> _Tensors:
        counts = {parameter: _row_squares.count_rows(parameter) for parameter in params}
        return {p: torch.empty(n, dtype=torch.float32, device="meta") for p, n in counts.items()}

    def push_row_squares(self, measure: MeasureRows, fragments: Sequence[range]) -> None:
        """Gives each local lane's engine the row squares of its fragment."""
        shard_layout = self._shard_layout
        empty = functools.partial(torch.empty, dtype=torch.float32, device=self._parameters.device)
        # Replicas do not communicate here, so each measures only the rows of its own lanes.
        served = self._lane_plans if shard_layout.shards > 1 else [one.plan for one in self.local]
        held = {}
        wanted = []
        parts: list[dict[torch.Tensor, torch.Tensor]] = [{} for _ in self.local]
        for parameter in self._parameters.of_worker:
            needed = _hull(*(self._rows(parameter, lane.number, fragments) for lane in served))
            if not needed:
                continue
            shard = shard_layout.rows(parameter, shard_layout.rank)
            held[parameter] = empty(len(shard))
            if rows := Rows(shard, None).within(needed).numbers:
                in_shard = range(rows.start - shard.start, rows.stop - shard.start)
                wanted.append((parameter, in_shard))
            for lane, part in zip(self.local, parts, strict=True):
                part[parameter] = empty(len(lane.rows(parameter)))
        targets = [held[parameter][rows.start : rows.stop] for parameter, rows in wanted]
        _batches.copy_all(targets, measure(wanted))
        views = _TensorViews(self._like_rows(held), held, [*parts])
        self._push(views, fragments)
        by_parameter = [self._local_rows(views, parameter, fragments) for parameter in held]
        for lane in self.local:
            control = lane.engine.stream_control()
            assert control is not None
            found = (by_lane[lane.plan.number].values for by_lane in by_parameter)
            _row_squares.give_to(control, [values for values in found if values is not None])

    def push_frozen(self) -> None:
        """Gives the lanes their rows of the frozen parameters.

        A lane may send them to a joining site at any time, so it keeps a copy of sharded ones.
        """
        for parameter in self._parameters.frozen():
            for lane in self.local:
                rows = lane.rows(parameter)
                if self._shard_layout.shards == 1:
                    lane.frozen[parameter] = Rows(
                        rows_of(parameter, 0, 1), local(parameter)
                    ).select(rows)
                else:
                    shape = len(rows), *parameter.shape[1:]
                    lane.frozen[parameter] = torch.empty(shape, dtype=parameter.dtype, device="cpu")
        if self._shard_layout.shards > 1:
            self._push(self._model_views(frozen=True))

    def _state_tensors(self) -> dict[str, list[torch.Tensor]]:
        """Returns each of the algorithm's tensors: the OuterState's, then each local lane's."""
        engines: list[_engine_state.Stateful] = [self.state, *(lane.engine for lane in self.local)]
        states = [_engine_state.entries(engine) for engine in engines]
        names = _engine_state.tensors_except(states[0], ())
        return {name: [cast(torch.Tensor, state[name]) for state in states] for name in names}

    def _vector_views(self, held: torch.Tensor, lanes: list[torch.Tensor]) -> _TensorViews:
        parameters = self._parameters
        return _TensorViews(
            like={
                p: torch.empty(p.shape, dtype=held.dtype, device="meta")
                for p in parameters.of_worker
            },
            held=dict(zip(parameters.params, parameters.views_of(held), strict=True)),
            parts=[lane.views_of(vector) for lane, vector in zip(self.local, lanes, strict=True)],
        )

    def _row_views(self, held: torch.Tensor, lanes: list[torch.Tensor]) -> _TensorViews:
        params = self._parameters.params
        counts = [_row_squares.count_rows(local(parameter)) for parameter in params]
        return _TensorViews(
            like=self._like_rows(self._parameters.of_worker),
            held=dict(zip(params, held.split(counts), strict=True)),
            parts=[lane.split_by_row(one) for lane, one in zip(self.local, lanes, strict=True)],
        )

    def push_state(self) -> None:
        """Copies the OuterState into the lanes."""
        self._mark_all_changed()
        for name, (held, *parts) in self._state_tensors().items():
            if name == _engine_state.ROW_WEIGHTS:
                self._push(self._row_views(held, parts))
            elif held.is_floating_point():
                self._push(self._vector_views(held, parts))
            else:
                for counter in parts:
                    counter.copy_(held)

    def pull_state(self, via: IntraWorkerGroup | None = None) -> None:
        """Copies what has changed in the lanes into the OuterState."""
        state = self.state
        host_group = via or self.executor.intra_group
        # This also waits for a process that still saves.
        fragments = self.gather([lane.changed for lane in self.local], via)
        for name, (held, *parts) in self._state_tensors().items():
            if not held.is_floating_point():
                if parts:
                    held.copy_(parts[-1])
                host_group.broadcast(held, 0)
                continue
            if name == _engine_state.ROW_WEIGHTS:  # It is small, so each process has its own copy.
                self._pull(self._row_views(held, parts), fragments, via)
                continue
            views = self._vector_views(state.begin_update(name, host_group), parts)
            if state.has_one_copy(name):
                self._pull_local(views, fragments)
            elif state.is_writer(name):
                self._pull(views, fragments, via)
            else:
                self._pull(_TensorViews(views.like, {}, views.parts), fragments, via)
        state.end_update(host_group)
        for lane in self.local:
            lane.mark_pulled()

    def begin_outer_step(self, tokens: float = 0, of_local: Sequence[_T] = ()) -> list[_T]:
        """Sums the worker's tokens and ends the pending step, before the lanes' state changes.

        The same collective does for `of_local` what `gather` would.
        """
        by_process = self.executor.intra_group.gather((tokens, of_local))
        self._tokens = sum(count for count, _ in by_process)
        if self._pending_step is not None:
            self._pending_step.end()
        return [value for _, values in by_process for value in values]

    def reserve_for_drain(self, size_bytes: int) -> None:
        if self._pending_step is not None:
            self._pending_step.reserve_workspace(size_bytes)

    def leave_in_flight(self) -> None:
        def drain(intra_group: IntraWorkerGroup) -> None:
            with self.executor.lock:
                for lane in self.local:
                    lane.drain()
                self.pull_state(intra_group)

        assert self._pending_step is not None
        self._pending_step.begin(drain)

    def drain(self) -> None:
        """Completes the exchange in flight, and copies the resulting state to the OuterState."""
        if self._pending_step is not None:
            self._pending_step.drain()

    def await_exchange(self) -> None:
        """Completes the exchange in flight as the next turn would, so only in the lanes."""
        if not self._pending_step:
            return
        self.begin_outer_step()
        self.run(lambda lane: lane.engine.quiesce())
        self.leave_in_flight()

    def average(self, of_lane: Callable[[LocalLane], None]) -> None:
        """Replaces the model's weights by what `of_lane` makes of each lane's x."""
        # A joiner of eager DiLoCo gets x as the last mixing has left it.
        backups = []
        if self._pending_step:
            backups = [(lane.x, lane.x.to("cpu", copy=True)) for lane in self.local]
        self.push_weights()
        self.run(of_lane)
        self.pull_weights()
        for x, values in backups:
            x.copy_(values)
        self.free_weights()

    def free_weights(self) -> None:
        """Frees the lanes' x on the GPU, if the method gets all that it reads of them anew."""
        for lane in self.local:
            if lane.plan.facts.keeps_local_steps:
                lane.weights.free_on_gpu()

    def abort(self, wait: bool = False) -> None:
        if self._pending_step is not None:
            self._pending_step.close(wait)
        self.executor.intra_group.close(wait)

    def close(self, wait: bool) -> None:
        self.abort(wait)
        self.executor.close()
        with self.executor.lock:
            for lane in self.local:
                lane.close()
            self.state.close()
        self._parameters.share_copies_by(None)
