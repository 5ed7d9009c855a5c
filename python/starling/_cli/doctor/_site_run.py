"""The small training that both sites of a check make, with fixed gradients."""

import contextlib
from collections.abc import Callable, Iterator
from typing import NamedTuple

import torch
from torch import nn

from starling._cli.doctor._loopback import TIMEOUT_SECONDS, steps_without_average
from starling._cli.doctor._partner import Channel
from starling._cli.doctor._small_training import weights_of
from starling._loop._data_parallel import DataParallel
from starling._loop._outer_state_handle import OuterStateHandle

# Two sites get outer momentum only at such an interval and delay.
INTERVAL = 16
SETTINGS = {
    "adapt": False,
    "algorithm.config.delay": 1,
    "min_workers": 2,
    "mixing.every_steps": INTERVAL,
    "mixing.timeout_seconds": TIMEOUT_SECONDS,
}
STEPS = 3 * INTERVAL
# Their sizes leave short chunks, and rows that the lanes cannot divide evenly.
_SHAPES = [(257, 129), (129,), (67, 515), (515,), (301, 101), (7,)]
_SIZES = [torch.Size(shape).numel() for shape in _SHAPES]
_WEIGHT_SCALE = 0.1
_LEARNING_RATE = 1e-2


class RunSettings(NamedTuple):
    """What both sites of a run agree on."""

    lanes: int
    weight_type: torch.dtype = torch.float32
    has_bfloat16_state: bool = True


class Averages(NamedTuple):
    """A site's weights after its last step, and the two averages of all sites' weights."""

    own: torch.Tensor
    exact: torch.Tensor
    compressed: torch.Tensor


class SiteResult(NamedTuple):
    """What a site has at the end, as flat tensors on the host."""

    outer_model: torch.Tensor
    outer_momentum: torch.Tensor
    averages: Averages
    is_on_gpu: list[bool]  # the outer state, after each step


def _normal(seed: int) -> torch.Tensor:
    return torch.randn(sum(_SIZES), generator=torch.Generator().manual_seed(seed))


def initial_weights() -> torch.Tensor:
    return _WEIGHT_SCALE * _normal(0)


def mean_gradient(site: int) -> torch.Tensor:
    return _normal(1 + site)


def _gradient(site: int, step: int) -> torch.Tensor:
    return mean_gradient(site) + _normal(3 + 2 * step + site)


class _FixedGradients(nn.Module):
    """Its loss has the gradient that it is given, on any device."""

    def __init__(self) -> None:
        super().__init__()
        parts = zip(initial_weights().split(_SIZES), _SHAPES, strict=True)
        self.tensors = nn.ParameterList(part.view(shape).clone() for part, shape in parts)

    def forward(self, gradient: torch.Tensor) -> torch.Tensor:
        weights = torch.cat([tensor.flatten() for tensor in self.tensors])
        return (weights * gradient.to(weights)).sum()


def _averages(model: DataParallel) -> Averages:
    own = weights_of(model)
    with model.averaged(exact=True):
        exact = weights_of(model)
    model.average()
    return Averages(own, exact, weights_of(model))


def train(
    setup: RunSettings,
    site: str,
    device: torch.device,
    offload: bool | None,
    steps: Callable[[DataParallel], Iterator[int]],
) -> SiteResult:
    module = _FixedGradients().to(device, setup.weight_type)
    settings = {**SETTINGS, "algorithm.config.bfloat16_state": setup.has_bfloat16_state}
    model = DataParallel(
        module,
        method="auto",
        site=site,
        set=settings,
        offload=offload,
        lanes=setup.lanes,
        closing_report=False,
    )
    with contextlib.closing(model):
        optimizer = torch.optim.AdamW(model.parameters(), _LEARNING_RATE)
        state = OuterStateHandle(model)
        is_on_gpu = []
        for step in steps(model):
            model(_gradient(model.worker, step)).backward()
            optimizer.step()
            optimizer.zero_grad()
            is_on_gpu.append(state.is_on_gpu)
        averages = _averages(model)
        return SiteResult(state.outer_model(), state.outer_momentum(), averages, is_on_gpu)


def train_as_partner(setup: RunSettings, site: str, _: Channel) -> SiteResult:
    def steps(model: DataParallel) -> Iterator[int]:
        return steps_without_average(model, STEPS)

    torch.set_num_threads(1)  # More would only spin, on the cores that the other site needs.
    return train(setup, site, torch.device("cpu"), None, steps)
