"""Runs the hook in a script's own DDP or HSDP model, and chooses its bits."""

import functools
import weakref
from typing import Literal, NamedTuple, TypeVar

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling._auto._probe import Probe, ProbeResult
from starling._auto._regime_report import RegimeReport
from starling._auto._report import print_message
from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._base.gpu import _capture, _device, _kernel_checks
from starling._comm import _nodes
from starling._comm._host_group import HostGroup
from starling._ddp._compression_meter import Compression, CompressionMeter
from starling._ddp._ddp_adapter import DdpAdapter
from starling._ddp._hook import GradientHook
from starling._ddp._hsdp_adapter import HsdpAdapter, replicated_units
from starling._ddp._quantized import RankPlacement, needs_exact_gradients, peers_of
from starling._ddp._transport import GroupTransport
from starling._loop._tuner import AllReduceTuner, AutoJob
from starling._method.plan._regimes import Method, Regime
from starling._model._hooks import not_compiled
from starling._model._script_time import script_clock
from starling._model._wrapper_optimizers import parameters_of

_T = TypeVar("_T")
Bits = int | Literal["auto"]

_IN_GRAPH = (
    "Gradients are sent exactly from now on, because a CUDA graph captures the backward pass. To "
    "quantize them, turn off the program's CUDA graphs."
)


def _gather(value: _T, group: "dist.ProcessGroup", device: torch.device) -> list[_T]:
    values = [value] * group.size()
    with _device.current(device):
        dist.all_gather_object(values, value, group)
    return values


class _Link(NamedTuple):
    """What the choice of bits needs, once the processes have connected."""

    hosts: HostGroup
    node_of_replica: list[int]
    report: RegimeReport
    tuner: AllReduceTuner


class HookedModel:
    """The hooks of a script's own DDP or HSDP model, and under "auto" the choice of their bits.

    Its constructor asks no other process, and `connect` is due by the first backward pass. For the
    choice, each backward pass that averages is a step, and each replica is a worker. So processes
    that differ in their optimizers' steps, as inside join(), still decide together.
    """

    def __init__(self, model: torch.nn.Module, bits: Bits, seed: int = 0) -> None:
        self._model = weakref.ref(model)  # The collector cannot see into DDP's reducer.
        self._parameter_ids = {*map(id, model.parameters())}
        self._bits = bits
        self._seed = seed
        self._may_quantize = True
        self._passes = 0
        self._placements: dict[dist.ProcessGroup, RankPlacement] = {}
        self._link: _Link | None = None
        self.current = Regime(0, Method.EXACT)
        if isinstance(bits, int):
            self.current = Regime(0, Method.QUANTIZED, bits=bits)
        if isinstance(model, DistributedDataParallel):
            self._device = _device.of(model)
            self._group = model.process_group
            self._replicas = [[rank] for rank in dist.get_process_group_ranks(self._group)]
            hook = GradientHook(GroupTransport(self._group, self._device))
            self._hooks = {hook: self._group}
            DdpAdapter(hook, self._before_pass).attach(model)
            _torch_internals.leave_hook_out_of_copies(model)
        else:
            units = replicated_units(model)
            self._device = units[0].device
            self._group = units[0].replicas
            self._replicas = units[0].ranks_by_replica
            hooks = HsdpAdapter(units, self._device, self._before_pass).hooks
            self._hooks = dict(zip(hooks, [unit.replicas for unit in reversed(units)], strict=True))
        self.is_first = dist.get_rank() == self._replicas[0][0]  # It prints the messages.
        _models_of_process().add(self)

    @property
    def compression(self) -> Compression | None:
        meters = [hook.compression for hook in self._hooks]
        return CompressionMeter.total(meters, shards=len(self._replicas[0]))

    def connect(self) -> None:
        """Finds out which processes share a node. It is a collective call."""
        location = _nodes.ProcessLocation.of_process().with_node_of(dist.get_rank())
        for group in dict.fromkeys(self._hooks.values()):
            rows = _gather((location, (self._bits, self._seed)), group, self._device)
            locations, settings = zip(*rows, strict=True)
            if len(set(settings)) > 1:
                raise ConfigError(
                    f"the processes differ in their bits or their seed: {[*settings]}"
                )
            nodes = _nodes.index_by_rank(_nodes.ranks_by_node(dict(enumerate(locations))))
            self._placements[group] = RankPlacement(group.rank(), nodes, self._device)
            if len(set(nodes)) > 1:
                GroupTransport(group, self._device).warm_up(peers_of(group.rank(), nodes))
        if self._bits == "auto" and len(self._replicas) > 1:
            self._link = self._connect_hosts()
        self._begin(self.current)

    def _connect_hosts(self) -> _Link:
        hosts = HostGroup([rank for replica in self._replicas for rank in replica], self._device)
        views = hosts.gather_objects(self._placements[self._group].node_of_rank)
        nodes = views[self._replicas[0][0]]  # All shards take the first one's.
        is_on_one_machine = len(set(nodes)) == 1
        report = RegimeReport(len(nodes), None, self.is_first, is_on_one_machine)
        if not is_on_one_machine:
            if problem := max(
                hosts.gather_objects(_kernel_checks.problem_of(self._device)).values()
            ):
                self._may_quantize = False
                report.tell_no_kernels(problem)
        tuner = AllReduceTuner(len(nodes), self._device, report, not is_on_one_machine)
        return _Link(hosts, nodes, report, tuner)

    def _begin(self, regime: Regime) -> None:
        self.current = regime
        for hook, group in self._hooks.items():
            hook.set_regime(regime, self._placements[group], self._seed % 2**64)
        if self._link is not None:
            self._link.tuner.watch([*self._hooks])

    def _before_pass(self) -> None:
        if not self._placements:
            self.connect()
        if _capture.is_capturing(self._device):
            self._stay_exact()
        if not self._may_quantize and self.current.method is Method.QUANTIZED:
            self._begin(Regime(self._passes, Method.EXACT))
        if self._link is not None and self._link.tuner.is_measuring and self._passes > 0:
            with script_clock.stopped():
                regime = self._link.tuner.end_step(self, self._passes)
            if regime is not None:
                self._begin(regime)
        self._passes += 1
        model = self._model()
        if isinstance(model, DistributedDataParallel) and _torch_internals.is_in_join(model):
            self._follow_join(model)

    def _follow_join(self, model: DistributedDataParallel) -> None:
        """Divides as DDP would without a hook, if only processes with batches are to count."""
        count = self._group.size()
        if not _torch_internals.divides_by_all_in_join(model):
            active = torch.tensor([int(_torch_internals.is_in_backward())], device=self._device)
            dist.all_reduce(active, group=self._group)
            count = int(active)
        for hook in self._hooks:
            hook.set_divisor(count)

    def _stay_exact(self) -> None:
        """Leaves the choice for good, because a graph's replays skip what the host decides."""
        if self._link is None and self.current.method is Method.EXACT:
            return
        if self._link is not None:
            self._link.tuner.watch([])
            self._link = None
        self._begin(Regime(self._passes, Method.EXACT))
        if self.is_first:
            print_message([_IN_GRAPH])

    def note_step(self, optimizer: torch.optim.Optimizer) -> None:
        """Runs before the step of any optimizer of this process."""
        if self._parameter_ids.isdisjoint(map(id, parameters_of(optimizer))):
            return
        self._may_quantize &= not needs_exact_gradients(optimizer)
        model = self._model()
        # Inside join() some processes make no steps, and all must agree on a step's first pass.
        if not (isinstance(model, DistributedDataParallel) and _torch_internals.is_in_join(model)):
            for hook in self._hooks:
                hook.begin_step(hook.passes)

    # What the tuner asks.

    def describe(self) -> AutoJob:
        assert self._link is not None
        return AutoJob(self._link.node_of_replica, self._may_quantize)

    def gather(self, row: torch.Tensor) -> torch.Tensor:
        assert self._link is not None
        return self._link.hosts.gather(row, [replica[0] for replica in self._replicas])

    def probe(self) -> ProbeResult:
        """All shards probe at once, so each sees the share of the link that its gradients get."""
        assert self._link is not None
        hosts = self._link.hosts

        def gather(number: int) -> list[int]:
            return hosts.gather(torch.tensor([number], device="cpu")).flatten().tolist()

        probe = Probe(functools.partial(dist.all_reduce, group=self._group), gather, self._device)
        link = probe.time_link()
        return ProbeResult(link, 0, probe.spent_ms)


@functools.cache
def _models_of_process() -> weakref.WeakSet[HookedModel]:
    """Returns the models that are told of every optimizer's step."""
    # This module must be importable with torch 1.13, which lacks the name.
    from torch.optim.optimizer import register_optimizer_step_pre_hook

    models: weakref.WeakSet[HookedModel] = weakref.WeakSet()

    @not_compiled
    def before_step(optimizer: torch.optim.Optimizer, *_: object) -> None:
        for model in models:
            model.note_step(optimizer)

    register_optimizer_step_pre_hook(before_step)
    return models
