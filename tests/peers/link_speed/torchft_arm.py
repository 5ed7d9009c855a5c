"""torchft's Streaming DiLoCo, with a delay that hides the exchange on the run's link.

It sends float32, because its quantization needs a GPU. It makes no final average, which would cost
it a whole transfer. The run ends with an outer step, and the first site's model is tested.
"""

import math
from typing import NamedTuple

import torch
import torch.distributed as dist
from torch import nn

from tests.peers.link_speed.results import Link
from tests.peers.link_speed.worker import Worker
from tests.peers.payoff.network import address

_LIGHTHOUSE = f"{address(0)}:7100"
_FRAGMENTS = 4
_TRANSFER_MARGIN = 1.15  # for headers, acknowledgements and TCP's slow start
_ROUND_TRIPS = 6  # of gloo's all-reduce


class Variant(NamedTuple):
    """The settings that are tuned."""

    outer_lr: float
    outer_momentum: float
    local_share: float  # fragment_update_alpha: how much of a site's own weights a merge keeps
    interval_factor: int = 1  # over the shortest interval that the delay allows


VARIANTS = {
    "a": Variant(outer_lr=1, outer_momentum=0.5, local_share=0.5),
    "b": Variant(outer_lr=1, outer_momentum=0, local_share=0.5),
    "c": Variant(outer_lr=0.7, outer_momentum=0.8, local_share=0.5),
    "d": Variant(outer_lr=1, outer_momentum=0.5, local_share=0.5, interval_factor=2),
    "e": Variant(outer_lr=1, outer_momentum=0.5, local_share=0, interval_factor=2),
}


def _delay_steps(link: Link) -> int:
    transfer_steps = _TRANSFER_MARGIN * link.send_steps / _FRAGMENTS
    return math.ceil(transfer_steps + _ROUND_TRIPS * link.round_trip_steps)


def _steps_between_fragments(link: Link, variant: str) -> int:
    return VARIANTS[variant].interval_factor * (_delay_steps(link) + 1)


def steps_to_outer_step(steps: int, link: Link, variant: str) -> int:
    """Returns the length nearest to `steps` at which a run ends with an outer step."""
    period = _steps_between_fragments(link, variant)
    return period * max(1, round(steps / period))


def _equal_fragments(net: nn.Module) -> list[nn.Module]:
    """Balances the sizes, since the largest fragment decides the delay."""
    fragments = [nn.ParameterList() for _ in range(_FRAGMENTS)]
    for parameter in sorted(net.parameters(), key=torch.numel, reverse=True):
        smallest = min(fragments, key=lambda fragment: sum(map(torch.numel, fragment)))
        smallest.append(parameter)
    return list(fragments)


def start_lighthouse() -> object:
    """Starts the service through which the sites find each other. The first site calls this."""
    from torchft._torchft import LighthouseServer

    return LighthouseServer(_LIGHTHOUSE, min_replicas=2)


def train(worker: Worker) -> None:
    # Imported here, so that the other arms run without it.
    import torchft
    from torchft.local_sgd import DiLoCo

    run = worker.run
    assert run.link is not None
    net = worker.net
    host = address(worker.rank)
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
        replica_id=f"site{worker.rank}",
        init_sync=False,  # The sites begin with equal weights.
    )
    worker.kept_open += [store, manager]
    variant = VARIANTS[run.variant]
    period = _steps_between_fragments(run.link, run.variant)
    options = {
        "sync_every": _FRAGMENTS * period,
        "fragment_sync_delay": _delay_steps(run.link),
        "fragment_update_alpha": variant.local_share,
        "use_bucketization": True,  # Otherwise each tensor takes its own round trips.
    }
    outer = {
        "lr": variant.outer_lr,
        "momentum": variant.outer_momentum,
        "nesterov": variant.outer_momentum > 0,
    }
    worker.settings = {"fragments": _FRAGMENTS, **options, "outer SGD": outer}
    fragments = _equal_fragments(net)
    inner_optimizer = worker.new_optimizer(net.parameters())
    outer_optimizers = [torch.optim.SGD(fragment.parameters(), **outer) for fragment in fragments]
    with DiLoCo(manager, fragments, inner_optimizer, outer_optimizers, pin_memory=False, **options):
        worker.train(net, inner_optimizer)
    expected = run.steps // period
    if manager.current_step() != expected:
        raise RuntimeError(f"torchft has made {manager.current_step()} of {expected} outer steps")
