"""Jobs under method="auto" that begin as all-reduce, on nodes that the processes only pretend."""

import contextlib
import io
import os
from collections.abc import Iterator
from typing import Any

import apis
import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from workers import device, flat

CHANGE = 4
INTERVAL = 4
EXACT = {"every_steps": 1, "delay": 0, "trained_steps": [], "recipe": "methods/allreduce"}
LOCAL = {"every_steps": INTERVAL, "delay": 1, "trained_steps": [], "recipe": "methods/slow_link"}


def on_nodes_of(processes: int) -> None:
    os.environ["LOCAL_WORLD_SIZE"] = str(processes)


def history(change: int = CHANGE) -> dict[str, Any]:
    """Returns that of a run which makes local steps from `change` on."""
    choices = [{"at_step": 0, **EXACT}, {"at_step": change, **LOCAL, "group": "node"}]
    return {"choice": choices[change == 0 :], "revision": 3}


def replaying(change: int = CHANGE) -> dict[str, Any]:
    return {"set": {"faults": history(change)}}


def recipes_of(loop: apis.Loop) -> list[str | int]:
    """Gives the bits or the precision in place of an all-reduce that is not exact."""
    choices = loop.api.history["choice"]
    return [one.get("bits", one.get("precision", one["recipe"])) for one in choices]


def wide_net(dtype: torch.dtype = torch.float32, width: int = 40) -> nn.Module:
    """Its sums show their order, and small buckets cut it into several."""
    torch.manual_seed(0)
    layers = [nn.Linear(5, width), nn.BatchNorm1d(width), nn.Tanh(), nn.Linear(width, width)]
    return nn.Sequential(*layers, nn.Tanh(), nn.Linear(width, 3)).to(device(), dtype)


def started(
    api: str, model: nn.Module | None = None, method: str = "auto", **options: Any
) -> apis.Loop:
    """`api` may also be "DDP"."""
    model = wide_net() if model is None else model
    optimizer = apis.adamw(model)
    if api != "DDP":
        return apis.wrap(api, model, optimizer, method, **options)
    ddp = DistributedDataParallel(model, **options)
    return apis.Loop(ddp, optimizer, ddp)


def flat_gradient(model: nn.Module) -> torch.Tensor:
    gradients = [parameter.grad for parameter in model.parameters()]
    return torch.cat([one.flatten() for one in gradients if one is not None])


def count_models(model: nn.Module) -> int:
    """Returns how many different weights the processes have."""
    weights: list[Any] = [None] * dist.get_world_size()
    dist.all_gather_object(weights, tuple(flat(model).tolist()))
    return len(set(weights))


def saved(loop: apis.Loop) -> bytes:
    stream = io.BytesIO()
    module = getattr(loop.model, "module", loop.model)
    torch.save([module.state_dict(), loop.optimizer.state_dict()], stream)
    return stream.getvalue()


def load(loop: apis.Loop, checkpoint: bytes) -> apis.Loop:
    weights, state = torch.load(io.BytesIO(checkpoint), weights_only=True)
    getattr(loop.model, "module", loop.model).load_state_dict(weights)
    loop.optimizer.load_state_dict(state)
    return loop


@contextlib.contextmanager
def printed() -> Iterator[io.StringIO]:
    """Afterwards the result holds what the first process has printed."""
    with contextlib.redirect_stderr(io.StringIO()) as stream:
        yield stream
    texts = [stream.getvalue()]
    dist.broadcast_object_list(texts)
    stream.seek(0)
    stream.write(texts[0])
