"""The ways to train that loss_over_time.py and real_run.py compare."""

import dataclasses
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

import starling
import torch
import torch.distributed as dist
from torch.distributed.algorithms.ddp_comm_hooks.powerSGD_hook import PowerSGDState, powerSGD_hook

from tests.peers.payoff.network import INTERFACE, address, set_private_hostname
from tests.peers.payoff.sites import site_folder
from tests.peers.payoff.timed_training import TimedTraining, Trace

_TORCHFT_INTERVAL = 20
_TORCHFT_STREAMING_DELAY = 5
_LIGHTHOUSE = f"{address(0)}:7100"


@dataclasses.dataclass(frozen=True)
class Arm:
    """A library with its settings, and the sites that run it."""

    label: str
    family: str  # The figure shows the best arm of each.
    train: Callable[[TimedTraining], None]
    slowness: tuple[float, ...] = (1, 1)  # by site
    step_cost: float = 1  # a guess in steps of one site alone, which only sizes the pilot run
    period: int = 1  # A run's steps are a multiple of it.

    @property
    def sites(self) -> int:
        return len(self.slowness)

    @property
    def uses_starling(self) -> bool:
        return self.family.startswith("auto")

    def run(self, training: TimedTraining) -> Trace:
        self.train(training)
        return training.finish()


def _alone(training: TimedTraining) -> None:
    training.loop(training.net, training.new_optimizer(), range(training.plan.steps))


def _with_auto(training: TimedTraining) -> None:
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    model = starling.DataParallel(
        training.net, method="auto", site=site_folder(training.site), set={"min_workers": 2}
    )
    training.kept_open.append(model)
    training.loop(model, training.new_optimizer(), model.steps(training.plan.steps))
    model.average()


def _with_ddp(training: TimedTraining, powersgd_rank: int | None = None) -> None:
    os.environ["GLOO_SOCKET_IFNAME"] = INTERFACE
    dist.init_process_group("gloo", f"file://{Path.cwd()}/group", rank=training.site, world_size=2)
    # This makes one bucket. With two, PowerSGD's hook hangs on gloo.
    model = torch.nn.parallel.DistributedDataParallel(training.net, bucket_cap_mb=1024)
    if powersgd_rank:
        # Error feedback and warm starts are on, and allow no earlier start.
        state = PowerSGDState(None, matrix_approximation_rank=powersgd_rank, start_powerSGD_iter=2)
        model.register_comm_hook(state, powerSGD_hook)
    steps = range(training.plan.steps)
    training.loop(model, training.new_optimizer(), steps, overlaps_backward=True)


def _with_torchft(
    training: TimedTraining, is_streaming: bool = False, in_buckets: bool = False
) -> None:
    """Has the settings of torchft's example train_diloco.py. Its last outer step ends the run."""
    os.environ["GLOO_SOCKET_IFNAME"] = INTERFACE
    os.environ["TORCHFT_USE_OTEL"] = "false"
    # Imported here, so that the other arms run without it.
    import torchft
    from torchft._torchft import LighthouseServer
    from torchft.local_sgd import DiLoCo

    net = training.net
    host = address(training.site)
    set_private_hostname(host)  # torchft gives its peers the host name to connect to.
    if training.site == 0:
        training.kept_open.append(LighthouseServer(_LIGHTHOUSE, min_replicas=2))
    store = dist.TCPStore(host, 0, is_master=True, wait_for_workers=False)
    manager = torchft.Manager(
        torchft.ProcessGroupGloo(),
        net.load_state_dict,
        net.state_dict,
        min_replica_size=2,
        use_async_quorum=False,
        rank=0,
        world_size=1,
        store_addr=host,
        store_port=store.port,
        hostname=host,
        lighthouse_addr=f"http://{_LIGHTHOUSE}",
        replica_id=f"site{training.site}",
        init_sync=False,  # The sites begin with equal weights.
    )
    training.kept_open += [store, manager]
    manager.start_quorum()  # The sites thus connect before the clock starts.
    fragments = [net]
    delay = 0
    if is_streaming:
        layers = torch.nn.ModuleList(net.children())
        middle = len(layers) // 2
        fragments = [layers[:middle], layers[middle:]]
        delay = _TORCHFT_STREAMING_DELAY
    inner = training.new_optimizer()
    outer = [
        torch.optim.SGD(fragment.parameters(), lr=0.7, momentum=0.9, nesterov=True)
        for fragment in fragments
    ]
    with DiLoCo(
        manager,
        fragments,
        inner,
        outer,
        sync_every=_TORCHFT_INTERVAL,
        pin_memory=False,
        use_bucketization=in_buckets,
        fragment_sync_delay=delay,
    ):
        training.loop(net, inner, range(training.plan.steps))
    expected = len(fragments) * training.plan.steps // _TORCHFT_INTERVAL
    if manager.current_step() != expected:
        raise RuntimeError(f"torchft has made {manager.current_step()} of {expected} outer steps")


def _powersgd(rank: int, step_cost: float) -> Arm:
    train = partial(_with_ddp, powersgd_rank=rank)
    return Arm(f"DDP, PowerSGD of rank {rank}", "powersgd", train, step_cost=step_cost)


def _torchft(label: str, is_streaming: bool, step_cost: float) -> Arm:
    train = partial(_with_torchft, is_streaming=is_streaming)
    return Arm(label, "torchft", train, step_cost=step_cost, period=_TORCHFT_INTERVAL)


# By default torchft all-reduces each tensor by itself, which is slow over a long round trip.
BUCKETED_TORCHFT = Arm(
    "torchft, Streaming DiLoCo in buckets",
    "torchft",
    partial(_with_torchft, is_streaming=True, in_buckets=True),
    period=_TORCHFT_INTERVAL,
)
ARMS = {
    "alone": Arm("one site alone", "alone", _alone, slowness=(1,)),
    "auto": Arm("auto", "auto", _with_auto, step_cost=1.1),
    "auto_slow": Arm(
        "auto, 2.5 times slower partner", "auto_slow", _with_auto, slowness=(1, 2.5), step_cost=1.1
    ),
    "ddp": Arm("DDP", "ddp", _with_ddp, step_cost=25),
    "powersgd1": _powersgd(rank=1, step_cost=1.2),
    "powersgd2": _powersgd(rank=2, step_cost=1.6),
    "powersgd4": _powersgd(rank=4, step_cost=2.7),
    "torchft": _torchft("torchft, DiLoCo", is_streaming=False, step_cost=2.3),
    "torchft_streaming": _torchft("torchft, Streaming DiLoCo", is_streaming=True, step_cost=1.8),
}
