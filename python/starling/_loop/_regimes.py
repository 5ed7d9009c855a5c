"""Sets what the hook sends. Under method="auto" that follows the link, up to local steps."""

import dataclasses
from collections.abc import Callable
from typing import NamedTuple, cast

import torch
import torch.distributed as dist

from starling._auto._choice import LocalSteps
from starling._auto._probe import Probe, ProbeResult
from starling._auto._regime_report import RegimeReport
from starling._base._errors import ConfigError
from starling._base.gpu import _kernel_checks, _kernels
from starling._checkpoints._saved_state import REGIMES
from starling._comm import _node_group
from starling._comm._communicator import Call
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._worker_mesh import WorkerMesh
from starling._ddp._compression_meter import Compression, CompressionMeter
from starling._ddp._hook import GradientHook
from starling._ddp._quantized import RankPlacement, needs_exact_gradients, peers_of
from starling._ddp._replicas import Replicas
from starling._loop._tuner import AllReduceTuner, AutoJob
from starling._method.engine._session import Session
from starling._method.engine._state_placement import StateSize, has_room_on_gpu
from starling._method.plan._options import Options
from starling._method.plan._regimes import Method, Regime, to_text
from starling._model._wrapper_optimizers import ranks_of_zero

_LONGEST_ALL_REDUCE_SECONDS = 20.0  # On a slower link not even the first steps are exact.
_FIRST_BITS = 4  # in their place
_SHARDED = "HSDP averages all gradients; local steps need a mesh of one node, and group="

_BUCKETS = 8
_SMALLEST_BUCKET_MB = 1  # DDP's first one
_LARGEST_BUCKET_MB = 25  # DDP's others


def bucket_mb_between_hosts(model_bytes: int) -> float:
    """Returns a size at which gloo can send most buckets during the backward pass."""
    return min(max(model_bytes / 2**20 / _BUCKETS, _SMALLEST_BUCKET_MB), _LARGEST_BUCKET_MB)


class Wrapper(NamedTuple):
    """A model's DDP or shards, and the workers for which its method is planned."""

    replicas: Replicas
    base: Session

    @property
    def comm(self) -> ProcessGroupCommunicator:
        """Connects the processes that hold the same weights."""
        return self.replicas.comm or cast(ProcessGroupCommunicator, self.base.comm)


class Regimes:
    """The regimes so far, and the choice of the next. All processes construct it together.

    The wrappers whose models one optimizer trains share it, as they must change together.
    """

    def __init__(self, wrapper: Wrapper) -> None:
        base = wrapper.base
        asked = base.plan.asked
        self.wrappers = [wrapper]
        self.base = base  # of the first wrapper
        self.hooks: list[GradientHook] = []  # of the wrappers
        self._is_sharded = base.parameters.sharded
        self._keeps_mesh = base.options.keeps_mesh
        self._shards = len(base.mesh.worker_ranks) if self._is_sharded else 1
        self._compression: dict[CompressionMeter, None] = {}  # of all hooks so far, in order
        self.entries = [Regime(0, Method.EXACT)]
        self.stays = True  # with all-reduce in the next step
        self._device = base.parameters.device
        self._layout = _node_group.NodeLayout.of(base.mesh.machines)
        self._recorded = asked.recorded_regimes
        if not asked.is_auto:
            bits = base.facts.compressor_bits
            narrows = base.facts.precision == "BF16"
            unquantized = Method.BFLOAT16 if narrows else Method.EXACT
            self._recorded = [Regime(0, Method.QUANTIZED if bits else unquantized, bits=bits)]
        self.is_replayed = self._recorded is not None
        self._allows_local_steps = base.options.local_steps
        self._run_steps = 0
        self._has_zero_across_nodes = False
        self._may_quantize = True
        self._node_time_share: float | None = None
        self._host_comm: ProcessGroupCommunicator | None = None
        workers = base.mesh.workers
        is_local = self.is_on_one_machine
        self._report = RegimeReport(workers, str(asked.method), base.mesh.is_first, is_local)
        adapts = asked.adapts and not is_local
        self._tuner = AllReduceTuner(workers, self._device, self._report, adapts)
        self._connect_job(wrapper)
        if self._device.type != "cpu" and asked.is_auto and not self.is_on_one_machine:
            self._try_kernels()
        if not self.is_on_one_machine:
            self._open_connections()
        is_open = self._recorded is None and not self.is_on_one_machine and workers > 1
        self._is_link_very_slow = is_open and self._takes_too_long()
        self.restore(self.entries, step=0)

    @property
    def current(self) -> Regime:
        return self.entries[-1]

    @property
    def is_measuring(self) -> bool:
        return self._tuner.is_measuring

    @property
    def is_on_one_machine(self) -> bool:
        return len(self._layout.machines) == 1

    @property
    def node_of_rank(self) -> list[int]:
        return self._layout.node_of_rank

    @property
    def runs_hooks(self) -> bool:
        """Whether all gradients pass through Starling's hook, and not through the script's."""
        return all(replicas.runs_hook for replicas, _ in self.wrappers)

    @property
    def sees_exchanges(self) -> bool:
        """Whether Starling's communicators carry the gradients, and so time and count them."""
        return not self._keeps_mesh and (self.runs_hooks or not self.current.method.is_all_reduce)

    @property
    def comm(self) -> ProcessGroupCommunicator:
        return self.wrappers[0].comm

    @property
    def replica_count(self) -> int:
        return len(self.comm.ranks)

    @property
    def compression(self) -> Compression | None:
        return CompressionMeter.total(self._compression, self._shards)

    def _open_connections(self) -> None:
        """Opens NCCL's for quantized messages while the GPU has room. It is a collective call."""
        wrapper = self.wrappers[0]
        for hook in {tuple(one.transport.ranks): one for one in wrapper.replicas.hooks}.values():
            rank, nodes, _ = self._placement_of(hook, wrapper.base)
            hook.transport.warm_up(peers_of(rank, nodes))

    def _placement_of(self, hook: GradientHook, base: Session) -> RankPlacement:
        """Returns where gradients are summed exactly: in a machine, or in a worker with a DDP."""
        mesh = base.mesh
        nodes = mesh.machines
        if base.options.replicas is not None:
            nodes = [[*ranks] for ranks in zip(*mesh.peer_groups, strict=True)]
        node_of_rank = {rank: index for index, node in enumerate(nodes) for rank in node}
        ranks = hook.transport.ranks
        return RankPlacement(
            ranks.index(mesh.rank), [node_of_rank[rank] for rank in ranks], self._device
        )

    def _try_kernels(self) -> None:
        """Loads them before the first exchange. It is a collective call."""
        problem = max(self.base.mesh.gather(lambda: _kernel_checks.problem_of(self._device)))
        if problem and not self.is_replayed:
            self._may_quantize = False
            self._report.tell_no_kernels(problem)

    def _trained(self) -> list[torch.Tensor]:
        found = [one for wrapper in self.wrappers for one in wrapper.replicas.parameters]
        return [parameter for parameter in found if parameter.requires_grad]

    def _takes_too_long(self, bits: int = 0) -> bool:
        """Tells that of one all-reduce, which is exact without `bits`. It is a collective call."""
        size = sum(one.numel() * bits // 8 if bits else one.nbytes for one in self._trained())
        return self._new_probe().is_slower_than(_LONGEST_ALL_REDUCE_SECONDS, size // self._shards)

    def _new_probe(self) -> Probe:
        """All shards probe at once, so each sees the share of the link that its gradients get."""
        comm = self.base.comm
        of_all = self._comm_of_hosts() if self._is_sharded else comm

        def gather(number: int) -> list[int]:
            return [theirs for (theirs,) in of_all.checked_barrier(Call.PROBE, number)]

        return Probe(comm.sum, gather, self._device)

    @staticmethod
    def _names_buckets(wrapper: Wrapper) -> bool:
        is_named = {"bucket_cap_mb", "bucket_cap_mb_list"} & wrapper.replicas.options.keys()
        return bool(is_named) or wrapper.base.plan.asked.bucket_mb is not None

    def _tuned_options(self, wrapper: Wrapper) -> dict[str, float]:
        """Returns DDP's arguments where the script has given none."""
        views = {"gradient_as_bucket_view": True} if wrapper.base.plan.is_plain_ddp else {}
        return self._bucket_options(wrapper) | views

    def _bucket_options(self, wrapper: Wrapper) -> dict[str, float]:
        if self._names_buckets(wrapper):
            named_mb = wrapper.base.plan.asked.bucket_mb
            return {} if named_mb is None else {"bucket_cap_mb": named_mb}
        if self.current.bucket_mb:
            return {"bucket_cap_mb": self.current.bucket_mb}
        if self.is_on_one_machine or wrapper.base.comm.orders_streams:
            return {}
        trained = [one for one in wrapper.replicas.parameters if one.requires_grad]
        return {"bucket_cap_mb": bucket_mb_between_hosts(sum(one.nbytes for one in trained))}

    def _connect_job(self, wrapper: Wrapper) -> None:
        replicas, base = wrapper
        if self._keeps_mesh:
            replicas.use_hsdp_hooks(self._device)
        elif self._is_sharded:
            replicas.use_fsdp_hooks(wrapper.comm, base)
        else:
            among = base.options.process_group
            has_groups = base.options.replicas is not None
            comm = self._connect(among, self._device) if has_groups else wrapper.comm
            replicas.use_hook(comm, base)
            replicas.connect(among or dist.group.WORLD, self._tuned_options(wrapper))

    def share(self, other: "Regimes") -> None:
        """Takes over the wrappers of `other`."""
        if (self._is_sharded, self._keeps_mesh) != (other._is_sharded, other._keeps_mesh):
            raise ConfigError("an optimizer trains modules that are not sharded alike")
        other.close()
        self.wrappers += other.wrappers
        self._may_quantize &= other._may_quantize
        self._allows_local_steps |= other._allows_local_steps
        self._set_hooks()

    def remove(self, replicas: Replicas) -> None:
        self.wrappers = [wrapper for wrapper in self.wrappers if wrapper.replicas is not replicas]
        self.base = self.wrappers[0].base
        self._set_hooks()

    def _set_hooks(self) -> None:
        self.hooks = [hook for wrapper in self.wrappers for hook in wrapper.replicas.hooks]
        regime = self.current
        if regime.method is Method.QUANTIZED and not self._may_quantize:
            regime = Regime(regime.at_step, Method.EXACT)
        for replicas, base in self.wrappers:
            for hook in replicas.hooks:
                self._compression[hook.compression] = None
                hook.set_regime(regime, self._placement_of(hook, base), self.base.facts.seed)
        self._advise_on_zero()
        self._restart_tuner()

    def _restart_tuner(self) -> None:
        is_open = self.current.method.is_all_reduce and not self.is_replayed
        has_choice = is_open and self.base.mesh.workers > 1 and self.runs_hooks
        self._tuner.watch(self.hooks if has_choice else [])

    def _advise_on_zero(self) -> None:
        if self._has_zero_across_nodes and self.current.method is not Method.EXACT:
            self._report.tell_zero_across_nodes()

    def begin_step(self, step: int) -> None:
        for hook in self.hooks:
            hook.begin_step(step)

    def restore(self, entries: list[Regime], step: int) -> None:
        """Takes a checkpoint's regimes, or those of the history up to `step`."""
        if self._recorded and entries[-1].method is not Method.PROCESSES:
            entries = [one for one in self._recorded if one.at_step <= step] or entries
        if entries[-1].method is Method.QUANTIZED and not self.is_replayed:
            entries = self._with_allowed_codec(entries, step)
        regimes = [*entries, *(self._recorded or ())]
        if self._keeps_mesh and not all(one.method.is_all_reduce for one in regimes):
            raise ConfigError(f"this checkpoint or history is of local steps, but {_SHARDED}")
        has_other_buckets = entries[-1].bucket_mb != self.current.bucket_mb
        self.entries = list(entries)
        if has_other_buckets and self.current.method.is_all_reduce:
            for wrapper in self.wrappers:
                wrapper.replicas.set_tuned_options(self._tuned_options(wrapper))
        self.stays = self.current.method.is_all_reduce and not self._is_link_very_slow
        self._set_hooks()

    def _with_allowed_codec(self, entries: list[Regime], step: int) -> list[Regime]:
        """Ends a quantized regime at `step`, if auto would not choose its compressor."""
        last = entries[-1]
        if not self._may_quantize:
            following = Regime(step, Method.EXACT)
        elif last.compressor != _kernels.COMPRESSOR:
            following = last._replace(at_step=step, compressor=_kernels.COMPRESSOR)
        else:
            return entries
        return [*(one for one in entries if one.at_step < step), following]

    def _begin(self, regime: Regime) -> None:
        if regime.method is Method.NODES:
            regime = regime._replace(offloads=self._must_offload())
        earlier = [one for one in self.entries if one.at_step < regime.at_step]
        self.restore([*earlier, regime], regime.at_step)

    def note_optimizer(self, optimizer: torch.optim.Optimizer, step: int) -> None:
        ranks = set(ranks_of_zero(optimizer))
        if sum(not ranks.isdisjoint(machine) for machine in self._layout.machines) > 1:
            self._has_zero_across_nodes = True
            self._advise_on_zero()
        if self._may_quantize and needs_exact_gradients(optimizer):
            self._may_quantize = False
            if self.current.method is Method.QUANTIZED:
                self._report.tell_exact_for(type(optimizer).__name__, step)
                self.restore(self.entries, step)

    def time_exchange_of_optimizer(self, has_begun: bool) -> None:
        if self.is_measuring:
            self._tuner.meter.time_exchange_of_optimizer(has_begun)

    def allow_local_steps(self) -> None:
        self._allows_local_steps = True

    def set_run_steps(self, steps: int) -> None:
        self._run_steps = steps

    @property
    def may_skip_all_reduce(self) -> bool:
        return self._is_link_very_slow and self.current.method.is_all_reduce

    def skip_all_reduce(self, step: int, find_obstacle: Callable[[], str]) -> None:
        """Spares a very slow link the first regime. It is a collective call."""
        self._is_link_very_slow = False
        self.stays = True
        if not self._keeps_mesh and self._takes_too_long(_FIRST_BITS):
            if obstacle := find_obstacle():
                self._report.tell_obstacle(obstacle)
            elif self._allows_local_steps:
                self._report.tell_slow_link(_LONGEST_ALL_REDUCE_SECONDS)
                self._begin(Regime(step, Method.NODES))
                return
        if self.runs_hooks and self._may_quantize and self.current.method is not Method.QUANTIZED:
            self._report.tell_quantized_start(_FIRST_BITS, _LONGEST_ALL_REDUCE_SECONDS)
            self._begin(Regime(step, Method.QUANTIZED, bits=_FIRST_BITS))

    def replay(self, steps: int) -> None:
        if self._recorded and any(
            self.current.at_step < one.at_step <= steps for one in self._recorded
        ):
            self.restore(self.entries, steps)

    def after_join(self, steps: int) -> None:
        self.begin_step(steps)
        self._restart_tuner()
        self.replay(steps)
        if self._tuner.controller.has_postponed_local_steps and self.current.method.is_all_reduce:
            self._begin(Regime(steps, Method.NODES))

    def measure(self, steps: int, find_obstacle: Callable[[], str]) -> None:
        """Follows a step that all processes have made, after which the run has made `steps`."""
        regime = self._tuner.end_step(self, steps, None if self._keeps_mesh else find_obstacle)
        if regime is not None:
            self._begin(regime)

    def _comm_of_hosts(self) -> ProcessGroupCommunicator:
        """Returns a communicator among all processes that holds up no GPU."""
        comm = self.base.comm
        assert isinstance(comm, ProcessGroupCommunicator)
        if comm.orders_streams or self._is_sharded:
            comm = self._host_comm = self._host_comm or self._connect(None, torch.device("cpu"))
        return comm

    @property
    def _first_ranks(self) -> list[int]:
        """Returns each worker's first process, which stands for all of its shards."""
        return [*self.base.mesh.peer_groups[0]]

    def gather(self, row: torch.Tensor) -> torch.Tensor:
        comm = self._comm_of_hosts()
        with comm.progress.calling("step()"):
            return comm.gather(row)[self._first_ranks]

    def _connect(
        self, among: "dist.ProcessGroup | None", sends_from: torch.device
    ) -> ProcessGroupCommunicator:
        mesh = WorkerMesh(None, self._device, among, are_replicas=among is not None)
        timeout = self.base.facts.timeout
        return ProcessGroupCommunicator(mesh, (), sends_from, timeout, False, in_pieces=False)

    def _node_group(self) -> "dist.ProcessGroup | None":
        """Returns None if each node has one process, or the workers are sharded."""
        has_replicas = len(self._layout.parts[0]) > 1 and not self._is_sharded
        return _node_group.group_of_node(self._device) if has_replicas else None

    def probe(self) -> ProbeResult:
        probe = self._new_probe()
        link = probe.time_link()
        if self._node_time_share is None:  # Connecting the node takes long.
            self._node_time_share = 0
            if (group := self._node_group()) is not None:
                node = self._connect(group, self._device)
                self._node_time_share = probe.time_share_of_node(node.sum, link)
                node.close(wait=True)
        return ProbeResult(link, self._node_time_share, probe.spent_ms)

    def _keeps_buckets(self, wrapper: Wrapper) -> bool:
        """Other buckets need a new DDP, which would not know a static graph."""
        is_static = wrapper.replicas.options.get("static_graph", False)
        return self._is_sharded or self._names_buckets(wrapper) or is_static

    def describe(self) -> AutoJob:
        node_of_rank = self.node_of_rank
        return AutoJob(
            node=[
                0 if self.is_on_one_machine else node_of_rank[rank] for rank in self._first_ranks
            ],
            recipe=None if self._keeps_mesh else LocalSteps.of(self.base.facts),
            may_merge_buckets=not any(map(self._keeps_buckets, self.wrappers)),
            may_quantize=self._may_quantize,
            run_steps=self._run_steps,
            allows_local_steps=self._allows_local_steps,
            is_in_join=any(replicas.is_in_join for replicas, _ in self.wrappers),
        )

    def _must_offload(self) -> bool:
        """A job that fits its GPUs under all-reduce must not run out of memory at the change."""
        if self.base.options.offload is not None or self._device.type != "cuda":
            return False
        processes = self._shards if self._is_sharded else self.node_of_rank.count(0)
        params = self._trained()
        item_size = max(4, params[0].element_size())
        size = StateSize(
            elements=-(-sum(parameter.numel() for parameter in params) // processes),
            item_size=item_size,
            is_narrow=self.base.facts.has_bfloat16_state and item_size == 4,
            has_lanes=processes > 1 and not self._is_sharded,
        )
        return not all(self.base.mesh.gather(lambda: has_room_on_gpu(size, self._device)))

    def connect_workers(self) -> None:
        """Puts a DDP over each worker in the place of that over the job, in a collective call."""
        self.close()
        self.hooks = []  # They hold the old buckets.
        group = self._node_group() if self.current.method is Method.NODES else None
        for replicas, base in self.wrappers:
            replicas.drop_hook()
            if group is not None:
                replicas.use_hook(self._connect(group, self._device), base)
            named_mb = base.plan.asked.bucket_mb
            replicas.connect(group, None if named_mb is None else {"bucket_cap_mb": named_mb})

    def options_of_recipe(self, options: Options) -> Options:
        """Returns those of the trainings that make the local steps."""
        options = dataclasses.replace(options, moves_weights=False)
        if self.current.method is Method.PROCESSES:
            return options
        offload = True if self.current.offloads else options.offload
        if self._is_sharded:
            return dataclasses.replace(options, offload=offload)
        group = self._node_group()
        return dataclasses.replace(
            options, group=group, replicas=group, offload=offload, takes_over=True
        )

    def note_local_steps(self, step: int) -> None:
        """Moves the change to `step`, if the run has gone back to before it."""
        if step < self.current.at_step:
            earlier = [one for one in self.entries if one.at_step < step]
            self.entries = [*earlier, Regime(step, self.current.method, self.current.offloads)]

    def record_at(self, step: int) -> dict[str, str]:
        """Returns what a training of the recipe saves of the regimes."""
        if self.current.method is Method.PROCESSES:
            return {}
        self.note_local_steps(step)
        return {REGIMES: to_text(self.entries)}

    def history(self, of_recipe: list[dict[str, object]] | None) -> list[dict[str, object]]:
        """Puts the regimes before the recipe's choices, if it has begun to make any."""
        choices = [regime.as_choice() for regime in self.entries if regime.method.is_all_reduce]
        if self.current.method.is_all_reduce:
            return choices
        steps = self.base.facts.every_steps
        first = {"at_step": 0, "every_steps": steps, "delay": steps, "trained_steps": []}
        recipe = str(self.base.plan.asked.method)
        return choices + self.current.with_choices(of_recipe or [{**first, "recipe": recipe}])

    def close(self) -> None:
        self._tuner.watch([])
        for hook in self.hooks:
            hook.stop_quantizing()
        if self._host_comm is not None:
            self._host_comm.abandon()  # The others may close much later.
            self._host_comm.close(wait=True)
            self._host_comm = None
