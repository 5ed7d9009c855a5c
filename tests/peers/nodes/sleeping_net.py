"""A model whose passes sleep in place of a GPU, so that many processes fit on few cores."""

import time
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist

_LAYERS = 8
_WIDTH = 256
_BATCH = 4
_FORWARD_SHARE = 1 / 3
_MOST_CREDIT_SECONDS = 0.2

PARAMETERS = _LAYERS * _WIDTH * _WIDTH


def _queued_seconds() -> float:
    return int(Path("/proc/thread-self/schedstat").read_text().split()[1]) / 1e9


class _Sleeper:
    """Shortens each sleep by this thread's recent waits for a core, which a GPU would not have."""

    def __init__(self) -> None:
        self._queued = _queued_seconds()
        self._credit = 0.0

    def sleep(self, seconds: float) -> None:
        queued = _queued_seconds()
        self._credit = min(self._credit + queued - self._queued, _MOST_CREDIT_SECONDS)
        self._queued = queued
        time.sleep(max(0, seconds - self._credit))
        self._credit = max(0, self._credit - seconds)


class _Pause(torch.autograd.Function):
    """The identity, which takes `seconds` in both passes together."""

    @staticmethod
    def forward(
        context: Any, values: torch.Tensor, sleeper: _Sleeper, seconds: float
    ) -> torch.Tensor:
        context.sleeper = sleeper
        context.seconds = seconds
        sleeper.sleep(_FORWARD_SHARE * seconds)
        return values.view_as(values)

    @staticmethod
    def backward(context: Any, *gradients: torch.Tensor) -> tuple[torch.Tensor, None, None]:
        context.sleeper.sleep((1 - _FORWARD_SHARE) * context.seconds)
        return gradients[0], None, None


class SleepingNet(torch.nn.Module):
    """Residual layers that return their loss, and whose passes last `seconds` in all."""

    def __init__(self, seconds: float) -> None:
        super().__init__()
        torch.manual_seed(0)
        layers = [torch.nn.Linear(_WIDTH, _WIDTH, bias=False) for _ in range(_LAYERS)]
        self.layers = torch.nn.ModuleList(layers)
        self._seconds = seconds
        self._sleeper = _Sleeper()

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        target = x.roll(1, 1)
        for layer in self.layers:
            x = x + _Pause.apply(layer(x), self._sleeper, self._seconds / _LAYERS).tanh() / 4
        return (x - target).square().mean()


def batch(step: int, node: int) -> torch.Tensor:
    seed = 100_000 * node + 1000 * dist.get_rank() + step
    return torch.randn(_BATCH, _WIDTH, generator=torch.Generator().manual_seed(seed))
