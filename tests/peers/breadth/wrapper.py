"""Rows of a script's own loop: the wrapper beside DDP, the optimizer and the sampler."""

import functools
import io
from collections.abc import Callable
from typing import Any

import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks import powerSGD_hook
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import allreduce_hook
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.nn.parallel import DistributedDataParallel

from tests.peers.breadth.measuring import Costs, Meter, Programs, job
from tests.peers.breadth.table import Pair, Row

WIDTH = 64
_WARM_STEPS = 8
_TIMED_STEPS = 4
_EVERY_FOURTH = {"mixing.every_steps": 4}
_COMPRESSORS = "top_k", "random_k", "quantize", "sign", "one_bit", "bins", "dct"


class Deep(nn.Module):
    """Residual layers of two small tensors each, so that the work for each tensor shows."""

    def __init__(self, tensors: int) -> None:
        super().__init__()
        torch.manual_seed(0)
        self.layers = nn.ModuleList(nn.Linear(WIDTH, WIDTH) for _ in range(tensors // 2))

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        for layer in self.layers:
            x = torch.add(x, layer(x).tanh(), alpha=0.01)
        return x.square().mean()


class Wide(nn.Module):
    """Large matrices whose gradients cost one pass, so that the work for each value shows."""

    def __init__(self, parameters: int) -> None:
        super().__init__()
        self.weights = nn.ParameterList(torch.zeros(500, 500) for _ in range(parameters // 250_000))
        self.noise = torch.randn(250_000, generator=torch.Generator().manual_seed(dist.get_rank()))

    def forward(self, _: torch.Tensor) -> torch.Tensor:
        return torch.stack([weight.view(-1) @ self.noise for weight in self.weights]).sum()


def _with_powersgd(net: nn.Module) -> nn.Module:
    model = DistributedDataParallel(net, bucket_cap_mb=1000)  # Over gloo it needs a single bucket.
    state = powerSGD_hook.PowerSGDState(None, matrix_approximation_rank=2, start_powerSGD_iter=2)
    model.register_comm_hook(state, powerSGD_hook.powerSGD_hook)
    return model


def _with_dct(net: nn.Module) -> nn.Module:
    """Does the arithmetic of the compressor dct, and then sends the whole gradient."""
    places = torch.arange(64.0)
    basis = nn.functional.normalize(torch.cos(torch.pi / 64 * places[:, None] * (places + 0.5)))

    def hook(group: Any, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
        values = bucket.buffer()
        tiles = values[: len(values) // 4096 * 4096].view(-1, 64, 64)
        coefficients = (basis @ tiles @ basis.T).flatten(1)
        kept = coefficients.abs().topk(41, sorted=False).indices
        for _ in range(2):  # the messages of both workers
            sparse = torch.zeros_like(coefficients).scatter_(1, kept, coefficients.gather(1, kept))
            tiles.add_(basis.T @ sparse.view_as(tiles) @ basis)
        return allreduce_hook(group, bucket)

    model = DistributedDataParallel(net)
    model.register_comm_hook(None, hook)
    return model


def _with_quantized_hook(net: nn.Module) -> nn.Module:
    model = DistributedDataParallel(net)
    starling.register_quantized_hook(model)
    return model


def _with_method(method: Any, settings: dict[str, Any] | None = None) -> Callable[..., nn.Module]:
    return functools.partial(starling.DataParallel, method=method, set=settings)


_WRAPPERS: dict[str, Callable[[nn.Module], Any]] = {
    "DDP": DistributedDataParallel,
    "DDP's PowerSGD": _with_powersgd,
    "DDP with a DCT": _with_dct,
    "auto": _with_method("auto"),
    "allreduce": _with_method("allreduce"),
    "quantized_allreduce": _with_method("quantized_allreduce"),
    "register_quantized_hook": _with_quantized_hook,
    "gossip": _with_method("gossip"),
    "diloco": _with_method("diloco", _EVERY_FOURTH),
    "slow_link": _with_method("slow_link", _EVERY_FOURTH),
    "powersgd": _with_method("powersgd", {"algorithm.config.start_step": 2}),
    **{
        name: _with_method({"algorithm": "allreduce", "mixing": {"compressor": name}})
        for name in _COMPRESSORS
    },
}
_BASELINES = {"powersgd": "DDP's PowerSGD", "dct": "DDP with a DCT"}
_WITH_CHECKPOINTS = "auto", "diloco", "slow_link"


def step(model: nn.Module, optimizer: torch.optim.Optimizer) -> None:
    model(torch.randn(4, WIDTH)).backward()
    optimizer.step()
    optimizer.zero_grad()


def _measure_checkpoints(meter: Meter, model: nn.Module, optimizer: torch.optim.Optimizer) -> None:
    with meter.measure("torch.save"):
        stream = io.BytesIO()
        torch.save([model.state_dict(), optimizer.state_dict()], stream)
    stream.seek(0)
    with meter.measure("torch.load and a step"):
        weights, state = torch.load(stream)
        model.load_state_dict(weights)
        optimizer.load_state_dict(state)
        step(model, optimizer)


def _measure_average(meter: Meter, model: nn.Module) -> None:
    with meter.measure("average() and metrics()"), torch.no_grad():
        if isinstance(model, starling.DataParallel):
            model.average()
            model.metrics()
        else:
            weights = nn.utils.parameters_to_vector(model.parameters())
            dist.all_reduce(weights)
            nn.utils.vector_to_parameters(weights.div_(2), model.parameters())


@functools.cache
def _training(name: str, kind: Callable[[int], nn.Module], size: int) -> Costs:
    def work(meter: Meter) -> None:
        net = kind(size)
        torch.manual_seed(dist.get_rank())
        with meter.measure("wrapping and the first step"):
            model = _WRAPPERS[name](net)
            optimizer = torch.optim.AdamW(model.parameters(), 1e-4, fused=True)
            step(model, optimizer)
        for _ in range(_WARM_STEPS if kind is Deep else 1):
            step(model, optimizer)
        with meter.measure("four steps"):
            for _ in range(_TIMED_STEPS):
                step(model, optimizer)
        if kind is Deep and name in ("DDP", *_WITH_CHECKPOINTS):
            _measure_checkpoints(meter, model, optimizer)
            _measure_average(meter, model)

    return job(work)


def _beside(
    baseline: str, name: str, kind: Callable[[int], nn.Module], what: str, size: int
) -> Pair:
    return _training(name, kind, size)[what], _training(baseline, kind, size)[what]


def _distributed_checkpoint(tensors: int) -> Pair:
    def work(name: str, meter: Meter) -> None:
        model = _WRAPPERS[name](Deep(tensors))
        optimizer = torch.optim.AdamW(model.parameters(), 1e-4, fused=True)
        step(model, optimizer)
        with meter.measure("both ways"):
            weights, state = get_state_dict(model, optimizer)
            dcp.save({"model": weights, "optimizer": state}, checkpoint_id="checkpoint")
            dcp.load({"model": weights, "optimizer": state}, checkpoint_id="checkpoint")
            set_state_dict(model, optimizer, model_state_dict=weights, optim_state_dict=state)

    own, plain = (job(functools.partial(work, name))["both ways"] for name in ("diloco", "DDP"))
    return own, plain


def _updates(kind: Callable[[int], nn.Module], size: int) -> Pair:
    def work(meter: Meter) -> None:
        net = kind(size)
        net(torch.randn(4, WIDTH)).backward()
        optimizers = {
            "own": starling.AccumAdamW(net.parameters()),
            "fused": torch.optim.AdamW(net.parameters(), fused=True),
        }
        for name, optimizer in optimizers.items():
            optimizer.step()
            with meter.measure(name):
                for _ in range(40):
                    optimizer.step()

    costs = job(work, processes=1)
    return costs["own"], costs["fused"]


def _first_batch(examples: int) -> Pair:
    def work(meter: Meter) -> None:
        model = starling.DataParallel(nn.Linear(2, 2), method="allreduce")
        data: Any = range(examples)
        with meter.measure("own"):
            next(iter(starling.Sampler(model, data, batch_size=32)))
        with meter.measure("torch"):
            sampler: Any = torch.utils.data.DistributedSampler(data)
            next(iter(torch.utils.data.BatchSampler(sampler, 32, drop_last=False)))

    costs = job(work, processes=1)
    return costs["own"], costs["torch"]


def rows(_: Programs) -> list[Row]:
    found = []
    for name in _WRAPPERS:
        if name.startswith("DDP"):
            continue
        baseline = _BASELINES.get(name, "DDP")
        if name in _COMPRESSORS or "quantized" in name:
            measure = functools.partial(_beside, baseline, name, Wide, "four steps")
            found.append(Row(f"four steps, {name}", baseline, 1_000_000, "parameters", measure))
        if name in _COMPRESSORS:
            continue
        parts = ["wrapping and the first step", "four steps"]
        if name in _WITH_CHECKPOINTS:
            parts += ["torch.save", "torch.load and a step", "average() and metrics()"]
        for what in parts:
            measure = functools.partial(_beside, baseline, name, Deep, what)
            found.append(Row(f"{what}, {name}", baseline, 200, "tensors", measure))
    updates = "40 updates of AccumAdamW"
    return [
        *found,
        Row("a distributed checkpoint, diloco", "DDP", 50, "tensors", _distributed_checkpoint),
        Row(updates, "fused AdamW", 300, "tensors", functools.partial(_updates, Deep)),
        Row(updates, "fused AdamW", 2_000_000, "parameters", functools.partial(_updates, Wide)),
        Row("Sampler, the first batch", "DistributedSampler", 500_000, "examples", _first_batch),
    ]
