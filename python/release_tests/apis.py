"""Puts a model and its optimizer under a method: through either API, or in plain PyTorch."""

import contextlib
import pathlib
import sys
import warnings
from collections.abc import Iterator
from typing import Any, NamedTuple

import torch
import torch._dynamo  # noqa: F401 (once, and not in each forked process)
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "loop"))

import starling
from workers import device, mean, net

APIS = ["DataParallel", "Optimizer"]
EVERY = 3
METHODS: dict[str, dict[str, Any]] = {
    "allreduce": {"method": "methods/allreduce"},
    "diloco": {"method": "methods/diloco", "set": {"mixing.every_steps": EVERY}},
    "gossip": {"method": {"algorithm": "gossip", "topology": "ring"}},
}


class Loop(NamedTuple):
    model: Any  # what the script calls
    optimizer: Any  # what it steps
    api: Any  # what has no_sync(), averaged() and the like


class _Plain:
    """DiLoCo or gossip on a ring, in hooks of a torch optimizer. It mixes in at least float32."""

    no_sync = contextlib.nullcontext

    def __init__(self, model: nn.Module, optimizer: torch.optim.Optimizer, method: str) -> None:
        self._optimizer, self._steps = optimizer, 0
        self._anchors: dict[torch.Tensor, torch.Tensor] = {}
        self._momenta: dict[torch.Tensor, torch.Tensor] = {}
        if method == "gossip":
            optimizer.register_step_pre_hook(self._gossip)
            return
        optimizer.register_step_pre_hook(self._take_in)
        optimizer.register_step_post_hook(self._outer_step)
        for module in model.modules():
            module.register_load_state_dict_post_hook(self._renew)

    @staticmethod
    def _wide(parameter: torch.Tensor) -> torch.Tensor:
        return parameter.data.to(torch.promote_types(parameter.dtype, torch.float32), copy=True)

    def _take_in(self, *_: Any) -> None:
        for group in self._optimizer.param_groups:
            for p in group["params"]:
                if p.requires_grad and p not in self._anchors:
                    self._anchors[p], self._momenta[p] = self._wide(p), 0 * self._wide(p)

    def _renew(self, module: nn.Module, _: Any) -> None:
        for p in module.parameters(recurse=False):
            if p in self._anchors:
                self._anchors[p] = mean(self._wide(p))

    def _gossip(self, *_: Any) -> None:
        self._take_in()
        rank, count = dist.get_rank(), dist.get_world_size()
        for p in self._anchors:
            p.data.copy_(mean(self._wide(p), sorted({(rank + d) % count for d in (-1, 0, 1)})))

    def _outer_step(self, *_: Any) -> None:
        self._steps += 1
        for p, anchor in self._anchors.items() if self._steps % EVERY == 0 else ():
            change = mean(anchor - self._wide(p))
            anchor -= 0.7 * (change + 0.9 * self._momenta[p].mul_(0.9).add_(change))
            p.data.copy_(anchor)


def wrap(api: str, model: Any, optimizer: Any, method: str, **options: Any) -> Loop:
    """`api` is one of APIS, or "plain" for the reference. `method` may also name a recipe."""
    recipe = method if method == "auto" else f"methods/{method}"
    chosen = {**METHODS.get(method, {"method": recipe}), **options}
    if api == "plain" and method == "allreduce":
        ddp = DistributedDataParallel(model, **{"find_unused_parameters": True, **options})
        return Loop(ddp, optimizer, ddp)
    if api == "plain":
        return Loop(model, optimizer, _Plain(model, optimizer, method))
    if api == "DataParallel":
        wrapper = starling.DataParallel(model, **chosen)
        return Loop(wrapper, optimizer, wrapper)
    own = starling.Optimizer(model, inner=optimizer, **chosen)
    return Loop(model, own, own)


def off_ddp(api: str, method: str) -> dict[str, str]:
    """Returns the options with which the engine makes plain all-reduce, beyond DDP's rules."""
    return {"group": "process"} if (api, method) == ("DataParallel", "allreduce") else {}


def with_unused(api: str, method: str) -> dict[str, bool]:
    """Returns the option that DDP needs for a model with unused parameters, where it runs."""
    is_ddp = (api, method) == ("DataParallel", "allreduce")
    return {"find_unused_parameters": True} if is_ddp else {}


class Muon(torch.optim.SGD):
    """Passes for that optimizer, and also takes tensors that are no matrices."""


def optimizer_class_for(method: object) -> type:
    """Returns SGD, unless the method is a recipe that is named for another optimizer."""
    named = {"accum_adam": starling.AccumAdamW, "d_adam": torch.optim.Adam, "muloco": Muon}
    return next((named[end] for end in named if str(method).endswith(end)), torch.optim.SGD)


def adamw(model: nn.Module, lr: float = 0.02) -> torch.optim.Optimizer:
    return torch.optim.AdamW(model.parameters(), lr, eps=1e-4)


def started(api: str, method: str, **options: Any) -> Loop:
    model = net()
    return wrap(api, model, adamw(model), method, **options)


class Centred(nn.Module):
    """Subtracts running means that are buffers: one is replaced, and one is not persistent."""

    centre: torch.Tensor
    drift: torch.Tensor

    def __init__(self) -> None:
        super().__init__()
        self.net, self.norm = net(), nn.BatchNorm1d(5).double()
        self.register_buffer("centre", torch.zeros(5).double())
        self.register_buffer("drift", torch.zeros(5).double(), persistent=False)
        self.to(device())

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        y = self.norm(x) + x - self.centre - self.drift
        self.centre = 0.5 * (self.centre + x.mean(0))
        self.drift.add_(0.1 * x[0])
        return self.net(y)


class Sharing(torch.optim.Optimizer):
    """Holds an optimizer, shares its groups and state, and leaves saving them to torch."""

    def __init__(self, inner: torch.optim.Optimizer) -> None:
        super().__init__(inner.param_groups, inner.defaults)
        self.inner, self.param_groups, self.state = inner, inner.param_groups, inner.state

    def step(self, closure: Any = None) -> Any:
        return self.inner.step(closure)

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        super().load_state_dict(state_dict)
        inner: Any = self
        while inner := getattr(inner, "inner", None):
            inner.param_groups, inner.state = self.param_groups, self.state


@contextlib.contextmanager
def told(words: str | None) -> Iterator[None]:
    """Expects a warning of Starling's with these words in some process, or with None in none."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        yield
    texts: list[Any] = [None] * dist.get_world_size()
    own = [str(one.message) for one in caught if str(one.message).startswith("starling")]
    dist.all_gather_object(texts, own)
    found = [text for some in texts for text in some]
    assert any(words in text for text in found) if words else not found, found
