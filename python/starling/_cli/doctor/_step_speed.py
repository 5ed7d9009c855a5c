"""Times a Transformer's training step under the hook, as one GPU of a cluster would make it."""

import functools
from collections.abc import Iterator

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base.gpu import _instants
from starling._cli.doctor._mirrored_link import Cluster, MirroredLink
from starling._ddp._ddp_adapter import DdpAdapter
from starling._ddp._hook import GradientHook
from starling._ddp._quantized import RankPlacement
from starling._method.plan._regimes import Method, Regime

_NODES = 4
_GPUS_PER_NODE = 8
_GBIT_PER_SECOND = (100, 25)
_BUCKET_MB = 200  # the most into which method="auto" merges quantized buckets
_REGIMES = {
    "float32": Regime(0, Method.EXACT),
    "bfloat16": Regime(0, Method.BFLOAT16),
    "4 bits": Regime(0, Method.QUANTIZED, bits=4),
}

_WIDTH = 2048
_HEAD_WIDTH = 64
_BATCH = (8, 1024)  # sequences and tokens
_MOST_LAYERS = 28  # They have 1.4 B parameters.
_FREE_BYTES_PER_LAYER = 3 << 30  # for its state and activations, with a margin
_WARM_UP_STEPS = 3  # DDP rebuilds its buckets in the second.
_TIMED_STEPS = 3


def _transformer(device: torch.device) -> torch.nn.Module:
    torch.cuda.empty_cache()
    free_bytes, _ = torch.cuda.mem_get_info(device)
    layers = max(1, min(_MOST_LAYERS, free_bytes // _FREE_BYTES_PER_LAYER))
    layer = functools.partial(
        torch.nn.TransformerEncoderLayer,
        d_model=_WIDTH,
        nhead=_WIDTH // _HEAD_WIDTH,
        dim_feedforward=4 * _WIDTH,
        dropout=0,
        batch_first=True,
        norm_first=True,
        device=device,
    )
    return torch.nn.Sequential(*(layer() for _ in range(layers)))


def _step_ms(model: torch.nn.Module, device: torch.device) -> float:
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-5, fused=True)
    batch = torch.randn(*_BATCH, _WIDTH, device=device)
    instants = []
    for _ in range(_WARM_UP_STEPS + _TIMED_STEPS):
        with torch.autocast(device.type, torch.bfloat16):
            loss = model(batch).square().mean()
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        instants.append(_instants.now(device))
    torch.cuda.synchronize(device)
    return _instants.elapsed_ms(instants[_WARM_UP_STEPS - 1], instants[-1]) / _TIMED_STEPS


def _hooked_step_ms(
    model: torch.nn.Module, regime: Regime, cluster: Cluster, device: torch.device
) -> float:
    link = MirroredLink(cluster, device)
    hook = GradientHook(link)
    hook.set_regime(regime, RankPlacement(0, link.node_of_rank, device), seed=0)
    ddp = DistributedDataParallel(model, bucket_cap_mb=_BUCKET_MB, gradient_as_bucket_view=True)
    DdpAdapter(hook, lambda: hook.begin_step(hook.passes)).attach(ddp)
    return _step_ms(ddp, device)


def time_steps(device: torch.device) -> Iterator[tuple[str, float]]:
    """Yields the time of a step with each kind of all-reduce, over that of a step without any."""
    torch.manual_seed(0)
    model = _transformer(device)
    billions = sum(parameter.numel() for parameter in model.parameters()) / 1e9
    alone_ms = _step_ms(model, device)
    for rate in _GBIT_PER_SECOND:
        for name, regime in _REGIMES.items():
            step_ms = _hooked_step_ms(model, regime, Cluster(_NODES, _GPUS_PER_NODE, rate), device)
            label = f"{billions:.2g} B parameters at {rate} Gbit/s in {name}, in steps alone"
            yield label, step_ms / alone_ms
