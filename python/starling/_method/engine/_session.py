"""The lifetime of one process's engine: its plan, its connections, its restarts and its end."""

import contextlib
import functools
import os
import weakref
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import TYPE_CHECKING

import torch

from starling import _engine
from starling._base import _torch_internals
from starling._base._errors import RunError
from starling._base.gpu import _device
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._terms import Agreement
from starling._comm._worker_mesh import WorkerMesh
from starling._method._buffers import BufferSync
from starling._method.engine import _compressed_average
from starling._method.engine._elastic_membership import ElasticMembership
from starling._method.engine._membership import FixedMembership, Membership
from starling._method.engine._model_sync import ModelSync
from starling._method.engine._state_placement import DrainReserve, StatePlacement, StateSize
from starling._method.lanes._exchange_layout import WHOLE, ExchangeLayout
from starling._method.lanes._interfaces import StepEngine
from starling._method.lanes._lane_engine import LaneEngine
from starling._method.lanes._lanes import Lanes, LocalLane
from starling._method.plan import _engine_state
from starling._method.plan._loop_plan import Plan
from starling._method.plan._options import Options
from starling._method.plan._site_properties import SiteProperties
from starling._model import _hooks, _row_squares
from starling._model._parameters import Groups, local
from starling._plugins import _shared_state

if TYPE_CHECKING:
    from torch.utils.hooks import RemovableHandle

UNDEFINED_WEIGHTS = (
    "the weights are undefined, so resume from the last checkpoint: the GPU has continued without "
    "the values of an exchange when the training {}"
)


def _share_cores(processes: int) -> None:
    """Divides a machine's cores among the job's processes, unless each has cores of its own."""
    share = (os.cpu_count() or 1) // processes
    _engine.set_most_sweep_threads(max(1, min(share, len(os.sched_getaffinity(0)))))


class Session:
    """Owns this process's engine and communicator.

    All processes construct it together, then call `connect` and `start`. `prepare` returns the
    model and the torch optimizer. If it raises in one process, all raise.
    """

    model: torch.nn.Module
    optimizer: torch.optim.Optimizer | None

    def __init__(
        self,
        options: Options,
        device: torch.device,
        prepare: Callable[[], tuple[torch.nn.Module, torch.optim.Optimizer | None]],
        groups: Callable[[], Groups],
    ) -> None:
        _torch_internals.check()
        _shared_state.enter_own_loop()
        self.options = options
        self.groups = groups
        self.site_properties = SiteProperties(options.framework_report)
        self.mesh = WorkerMesh(options.group, device, options.process_group)
        self.has_ended = False  # by a failure or by `close`
        self._failure = ""
        self._is_closed = False
        self._engine: StepEngine | None = None
        self._local_engine: _engine.LoopWorker | None = None
        self._earlier_bytes = 0  # sent by other engines than the present one
        self._hooks: list[RemovableHandle] = []
        self._lanes: Lanes | None = None
        self._drain_reserve: DrainReserve | None = None

        def plan() -> Agreement:
            self.model, self.optimizer = prepare()
            self._use_plan(Plan(self.mesh, options, self.model, self.optimizer, groups()))
            return self.plan.agreement()

        self.mesh.check_agreement(plan)
        self.mixes_sgd_with_others = self._compare_optimizers()
        self._placement = StatePlacement(device, self.mesh.rank)
        _share_cores(self.mesh.processes_on_node)
        membership_class = ElasticMembership if self.facts.is_elastic else FixedMembership
        self.membership: Membership = membership_class(self.mesh, options, self.plan)

    def _compare_optimizers(self) -> bool:
        if self.facts.is_elastic or not self.plan.depends_on_sgd:
            return False
        return len(set(self.mesh.gather(lambda: self.facts.inner_is_sgd))) > 1

    def _use_plan(self, plan: Plan, lanes: int | None = None) -> None:
        self.plan = plan
        self.parameters = plan.parameters
        self.facts = plan.facts
        self.exchange_layout = ExchangeLayout(self.mesh, self.options, plan, lanes)
        self.next_lanes = self.exchange_layout.count  # applied in the first step after a resume

    def resume_in(self, lanes: int) -> None:
        self.next_lanes = lanes

    @property
    def sends_early(self) -> bool:
        """Whether the weights may be sent before the gradients are ready."""
        # Replicas that split a message must not synchronize in the middle of DDP's collectives.
        replicas_synchronize = self.exchange_layout.replicas and (
            self.facts.compresses or not self.facts.overlaps
        )
        return self.facts.sends_early and not replicas_synchronize

    def connect(self) -> None:
        self.comm = self.membership.connect(self.plan)

    def model_sync(self, divides: bool = False) -> ModelSync:
        """With `divides`, all processes of the worker must use the result alike."""
        if self.facts.is_elastic or self.mesh.workers == 1:  # Sites compare when they join.
            return ModelSync(None, None)
        group = self.exchange_layout.shard_layout.replicas
        if not divides or group is None or self.options.lanes == "whole":
            return ModelSync(self.comm, None)
        replicas = IntraWorkerGroup.from_script_group(group, self.parameters.device)
        return ModelSync(self.comm, replicas)

    def warm_up(self, weighs: bool) -> None:
        """Opens in the first step the connections that only later steps would use."""
        if self.comm.orders_streams and (self.facts.every_steps > 1 or self.facts.has_topology):
            self.comm.warm_up(self.plan.peers(weighs), 4 * self.facts.bucket_ends[-1])

    def start(
        self, register_hooks: Callable[[], list["RemovableHandle"]], on_stop: Callable[[], None]
    ) -> None:
        """Starts the engine on the plan's parameters.

        Args:
            register_hooks: Hooks into the model and returns the handles. It runs for each plan.
            on_stop: Is called whenever the engine is about to be replaced.
        """
        self._register_hooks = register_hooks
        self._on_stop = on_stop
        if self.plan.inner is None:
            for group, lr in zip(self.groups(), self.facts.lrs, strict=True):
                group.setdefault("lr", lr)
        self._open()
        with self.abort_on_error():
            self.plan.allocate()
            self._start_engine()
        self.buffers = BufferSync(self.model, self.parameters.device)
        if self.facts.has_outer_step:
            self.buffers.backup.renew()
        self._hooks = register_hooks()

    def _open(self) -> None:
        with self.abort_on_error():
            if self.exchange_layout.lanes:
                self._lanes = Lanes(self.mesh, self.plan, self.exchange_layout)
                self._prepare_drains(self._lanes)
            self.membership.open(self.exchange_layout, self._lanes)

    def _prepare_drains(self, lanes: Lanes) -> None:
        """Lets a rank save alone beside full caches, also if the state must stay on the GPU."""
        self._drain_reserve = None
        device = self.parameters.device
        if device.type != "cuda" or self.facts.offloads or self.plan.may_move_state:
            return
        if self.options.takes_over:
            lanes.reserve_for_drain(self.outer_state_size().workspace_bytes())
        elif self.facts.stays_in_flight:
            self._drain_reserve = DrainReserve(device)

    def _close_lanes(self, wait: bool) -> None:
        lanes = self._lanes
        self._lanes = None
        if lanes is not None:
            lanes.close(wait)

    def _start_engine(self) -> None:
        x, g = self.parameters.addresses
        plan = self.plan
        engine = _engine.LoopWorker(
            plan.engine_plan,
            plan.worker,
            x,
            g,
            None if self._lanes else self.membership.peers,
            plan.inner and weakref.proxy(plan.inner),  # The collector cannot see into the engine.
            plan.sum_over_shards,
            self.exchange_layout.replicas,
        )
        self._local_engine = engine
        self._engine = engine
        if self._lanes:
            self._engine = LaneEngine(engine, self._lanes, plan, self.optimizer)
        self._rejections = 0
        self._row_squares = None
        if self.optimizer is not None:
            self._row_squares = _row_squares.RowSquares(self.optimizer, self.parameters)
        self._buffer_weights = engine.buffer_weights() if self.options.broadcast_buffers else []

    def restart_in(self, lanes: int) -> None:
        """As `restart`, with another number of lanes. All processes call it."""
        self._stop_engine()
        self.membership.close_for_new_lanes()
        self._close_lanes(wait=True)
        self._use_plan(self.plan, lanes)
        self._open()
        self.restart()

    def average_weights(self) -> None:
        """Replaces the weights by the workers' average, for which each worker sends one model."""
        if self._lanes is not None:
            self.check_usable()
            self._lanes.average(lambda lane: self.membership.average_lane(lane, weight=1.0))
            self.parameters.write()
            return
        weight = self.local_engine.estimate_in_place()
        replicas = self.exchange_layout.replicas
        if replicas is None:
            self.comm.average(self.parameters.x, weight)
        else:
            shares = self.parameters.x.tensor_split(replicas.count)
            self.comm.average(shares[replicas.rank], weight)
            self.comm.intra_worker_barrier()
            for source, share in enumerate(shares):
                replicas.broadcast(share, source)
        self.parameters.write()

    def average_differences(self) -> None:
        """As `average_weights`, in few bits. The workers' anchors must be equal."""

        def anchor_of(engine: _engine.LoopWorker) -> torch.Tensor:
            anchor = _engine_state.entries(engine)[_engine_state.ANCHOR]
            assert isinstance(anchor, torch.Tensor)
            return anchor

        def average_lane(lane: LocalLane) -> None:
            gather = functools.partial(self.membership.gather_messages, lane=lane)
            _compressed_average.average(lane.x, anchor_of(lane.engine), lane.plan.facts, gather)

        self.check_usable()
        if self._lanes is None:
            anchor = anchor_of(self.local_engine)
            gather = self.membership.gather_messages
            _compressed_average.average(self.parameters.x, anchor, self.facts, gather)
        else:
            self._lanes.average(average_lane)
        self.parameters.write()

    def average_buffers(self, steps: int) -> None:
        """Averages the model's buffers if the method or the script asks for it after `steps`."""
        if not self._buffer_weights:
            if self.options.average_buffers and steps % self.facts.every_steps == 0:
                self.buffers.average(self.comm)
        elif self.engine.mixes():
            workers = len(self._buffer_weights)
            size = self.buffers.average(self.comm, self._buffer_weights[self.plan.worker])
            self._earlier_bytes += 2 * (workers - 1) * size // workers

    def _stop_engine(self) -> None:
        self._earlier_bytes = self.bytes_sent
        self._engine = None
        self._local_engine = None
        if self._lanes is not None:
            self._lanes.state.stop()

    @property
    def local_engine(self) -> _engine.LoopWorker:
        """The engine that makes this process's local steps. Without lanes it is `engine` itself."""
        if self.has_ended:
            self.check_usable()
        assert self._local_engine is not None
        return self._local_engine

    @property
    def engine(self) -> StepEngine:
        if self.has_ended:
            self.check_usable()
        assert self._engine is not None
        return self._engine

    @property
    def bytes_sent(self) -> int:
        return self._earlier_bytes + (self._engine.bytes_sent() if self._engine else 0)

    def restore_bytes_sent(self, total: int) -> None:
        self._earlier_bytes = total - self.engine.bytes_sent()

    def stream_controls(self) -> list[_engine.StreamControl]:
        """Returns those of the engines that exchange, if the algorithm has one."""
        lanes = self._lanes
        engines = [lane.engine for lane in lanes.local] if lanes else [self.local_engine]
        return [control for engine in engines if (control := engine.stream_control())]

    def timing_reports(self) -> dict[int, list[float]]:
        """As StreamControl.reports, with the same result in all processes of a worker."""
        if isinstance(self.engine, LaneEngine):
            return self.engine.reports()
        return self.stream_controls()[0].reports()

    def gather(self, numbers: Sequence[float]) -> dict[int, list[float]]:
        """Returns the numbers of each member that has not been lost. All members call it."""
        table = torch.zeros(self.facts.workers, 1 + len(numbers), dtype=torch.float64, device="cpu")
        table[self.plan.worker] = table.new_tensor([1, *numbers])
        self.comm.sum(table.view(-1))
        return {worker: row[1:] for worker, row in enumerate(table.tolist()) if row[0]}

    def sum_in_worker(self, value: float) -> float:
        """Adds up a number over this worker's processes, for a method that takes tokens."""
        sum_over_shards = self.plan.sum_over_shards
        return value if sum_over_shards is None else sum_over_shards.total(value)

    def sums_in_step(self, *values: float) -> list[float]:
        """As `sum_in_worker`. With lanes it does not wait for the step's kernels."""
        if self._lanes is not None:
            by_process = self._lanes.executor.intra_group.gather(values)
            return [float(sum(of_all)) for of_all in zip(*by_process, strict=True)]
        sum_over_shards = self.plan.sum_over_shards
        return [*values] if sum_over_shards is None else sum_over_shards.totals(values)

    def place_state(self, has_trained: bool) -> None:
        """Lets method="auto" move the outer state, before the step's update."""
        if self._lanes and self._drain_reserve and self._drain_reserve.is_due(self):
            self._lanes.reserve_for_drain(self.outer_state_size().workspace_bytes())
        if self.plan.moves_state:
            with self.abort_on_error():
                self._placement.before_update(self, has_trained, self.engine.mixes())
        elif self.engine.mixes() and self._has_drained_to_host():
            with self.abort_on_error():
                self.move_state(to_gpu=True)

    def _has_drained_to_host(self) -> bool:
        """Whether a checkpoint has left a state on the host that belongs on the GPU."""
        if self._lanes is None or self.facts.offloads or not self.plan.may_move_state:
            return False
        return not self.is_state_on_gpu()

    def outer_state_size(self) -> StateSize:
        item_size = torch.finfo(self.parameters.dtype).bits // 8
        is_narrow = self.facts.has_bfloat16_state and item_size == 4
        if self._lanes is None:
            return StateSize(self.facts.bucket_ends[-1], item_size, is_narrow, has_lanes=False)
        elements = sum(len(lane.elements) for lane in self._lanes.local)
        return StateSize(elements, item_size, is_narrow, has_lanes=True)

    def is_state_on_gpu(self) -> bool:
        return all(control.is_state_on_gpu() for control in self.stream_controls())

    def move_state(self, to_gpu: bool) -> None:
        lanes = self._lanes
        with lanes.executor.lock if lanes else contextlib.nullcontext():
            for control in self.stream_controls():
                control.move_state(to_gpu)
            if lanes is not None:
                for lane in lanes.local:
                    lane.weights.move(self.parameters.device if to_gpu else torch.device("cpu"))

    def measure_rows(self) -> None:
        """Gives the step that is ending a torch optimizer's row squares. Lanes fetch their own."""
        if self._lanes or self._row_squares is None or not self.engine.mixes():
            return
        for control in self.stream_controls():
            if elements := range(*control.rows_to_measure(self.local_engine.steps())):
                self._row_squares.give_elements_to(control, elements, self.facts.offsets)

    def name_of(self, worker: int) -> str:
        return f"worker {worker}" if self.options.site is None else f"site {worker}"

    def was_rejected(self) -> bool:
        """Returns whether an outer step has left this worker out since the last call."""
        previous = self._rejections
        self._rejections = self.engine.rejections()
        return previous != self._rejections

    def check_usable(self) -> None:
        if not self.has_ended and self.comm.has_aborted:
            self.synchronize()
        if self.has_ended:
            class_name = "DataParallel" if self.options.is_module else "Optimizer"
            state = "is closed" if self._is_closed else self._failure
            raise RunError(f"this starling.{class_name} {state}")

    @contextlib.contextmanager
    def abort_on_error(self) -> Iterator[None]:
        """Aborts communication on an exception, which leaves this worker out of step."""
        try:
            yield
        except BaseException as error:
            if not self.has_ended:
                self._advise_on_memory(error)
                self._failure = f"has failed earlier: {str(error) or type(error).__name__}"
                self.has_ended = True
                self.comm.abort()
                if self._lanes is not None:
                    self._lanes.abort()
            raise

    def _advise_on_memory(self, error: BaseException) -> None:
        # The error keeps its type and its first words, by which scripts lower their batch size.
        if isinstance(error, torch.cuda.OutOfMemoryError) and not self.facts.replicated:
            advice = "To keep the state of the DiLoCo family in host memory, pass offload=True"
            if self.facts.offloads and not self._placement.is_on_gpu:
                advice = "offload=True is in effect, so lower train.bucket_mb or shard the model"
            error.args = (f"{error}\nStarling has run out of GPU memory. {advice}.",)

    def synchronize(self) -> None:
        """On a GPU, waits until the steps that were made have succeeded."""
        with self.abort_on_error():
            self.comm.synchronize()
            if self.exchange_layout.replicas or self._lanes:
                self.comm.check_worker_processes()

    def before_save(self, *_: object) -> None:
        """Keeps a checkpoint from holding what a failed exchange has left on the GPU."""
        if not self.has_ended:
            self.synchronize()
        elif self.comm.has_undefined_values:
            raise RunError(UNDEFINED_WEIGHTS.format(self._failure))

    def quiesce(self) -> None:
        """Waits for the exchanges in flight."""
        engine = self.engine
        with self.abort_on_error():
            engine.quiesce()
        self.synchronize()

    def await_exchange(self) -> None:
        """As `quiesce`, at the cost of a turn's own wait. All processes call it."""
        if self._lanes is None:
            self.quiesce()
            return
        with self.abort_on_error():
            self._lanes.await_exchange()
        self.synchronize()

    def restart(self) -> None:
        """Replaces the engine, which has nothing in flight, by one that has made no step."""
        self._stop_engine()  # first, so that its memory is free
        self._on_stop()
        with self.abort_on_error():
            self._start_engine()

    def plan_again(self, also: Collection[str]) -> Plan:
        """Returns the plan for what is trained by now or named in `also`. All must call it."""
        plans: list[Plan] = []
        names = {*self.parameters.names, *also}

        def plan() -> Agreement:
            groups = self.groups()
            asked = self.plan.asked
            plans.append(
                Plan(self.mesh, self.options, self.model, self.optimizer, groups, names, asked)
            )
            return plans[0].agreement()

        self.mesh.check_agreement(plan)
        return plans[0]

    def restart_with(self, plan: Plan) -> None:
        """As `restart`, with the parameters of `plan`. New ones begin at the workers' mean."""
        old_names = set(self.parameters.names)
        self._stop_engine()
        self._close_lanes(wait=True)
        self._remove_hooks()
        self._use_plan(plan, WHOLE if self.next_lanes == WHOLE else None)
        named = zip(self.parameters.names, self.parameters.params, strict=True)
        added = [parameter for name, parameter in named if name not in old_names]
        self.model_sync().mean([*map(local, added)])  # No view may outlive this, as they move next.
        self.start(self._register_hooks, self._on_stop)

    def _remove_hooks(self) -> None:
        for hook in self._hooks:
            hook.remove()
        if self._hooks:
            for address in self.parameters.addresses:
                _device.free(address)
        self.parameters.release_views()
        self._hooks = []

    def close(self, wait: bool, is_between_steps: bool) -> None:
        """Unhooks the model and frees what belongs to the engine."""
        try:
            if wait and not self.has_ended:
                if self._engine and is_between_steps:
                    self.quiesce()
                else:
                    # An exchange that a forward pass has begun may have no counterpart.
                    self.synchronize()
        finally:
            self.comm.close(wait and not self.has_ended)
            self._stop_engine()
            self._close_lanes(wait and not self.has_ended)
            self.has_ended = True
            self._is_closed = True
            self._remove_hooks()
            if self.comm.has_undefined_values:
                _hooks.refuse_saving(
                    self.model, UNDEFINED_WEIGHTS.format(self._failure or "was closed")
                )
        self.membership.raise_interruption()
