"""Times Starling's kernels on this GPU, each beside one of torch's that moves about as much."""

import functools
import itertools
import statistics
from collections.abc import Callable, Iterator

import torch

from starling import _engine
from starling._base.gpu import _instants, _kernel_checks, _list_kernels
from starling._base.gpu._tile_codec import TileCodec
from starling._model._accum_adamw import AccumAdamW

_WIDTH = 2048  # of a Transformer's block of 50 M parameters, which no cache holds
_RUNS = 7
_CALLS_PER_RUN = 4  # a window of AccumAdamW

_Call = Callable[[], object]


def _median_ms(call: _Call, device: torch.device) -> float:
    instants = []
    for _ in range(_RUNS + 1):  # The first run warms up.
        for _ in range(_CALLS_PER_RUN):
            call()
        instants.append(_instants.now(device))
    torch.cuda.synchronize(device)
    return statistics.median(itertools.starmap(_instants.elapsed_ms, itertools.pairwise(instants)))


def _pairs(dtype: torch.dtype, device: torch.device) -> Iterator[tuple[str, _Call, _Call]]:
    """Yields what is timed, with Starling's call and torch's."""
    shapes = [[3 * _WIDTH, _WIDTH], [_WIDTH, _WIDTH], [4 * _WIDTH, _WIDTH], [_WIDTH, 4 * _WIDTH]]
    sizes = [rows * columns for rows, columns in shapes]
    generator = torch.Generator(device).manual_seed(0)
    values = torch.randn(sum(sizes), generator=generator, dtype=dtype, device=device)
    out = values.clone()
    copy = functools.partial(out.copy_, values)

    codec = TileCodec(4, _engine.FlatTensors(shapes))
    messages = [codec.encode(values, 0), codec.encode(-values, 0)]
    yield "encoding, in copies", lambda: codec.encode(values, 0), copy
    yield "decoding two messages, in copies", lambda: codec.decode_mean(messages, 0, out), copy

    terms = out.split(sizes), values.split(sizes)
    mix = functools.partial(_list_kernels.weighted_sums, [0.5, 0.5], terms[0], *terms)
    yield "mixing, over lerp_", mix, lambda: out.lerp_(values, 0.5)

    parameters = [torch.nn.Parameter(part) for part in terms[0]]
    for parameter, gradient in zip(parameters, terms[1], strict=True):
        parameter.grad = gradient
    fused = torch.optim.AdamW(parameters, fused=True)
    yield "AccumAdamW, over fused AdamW", AccumAdamW(parameters).step, fused.step


def time_kernels(device: torch.device) -> dict[str, float]:
    """Returns the time of each kernel over that of torch's."""
    _kernel_checks.require_kernels(device, "the benchmark")
    ratios = {}
    for dtype in torch.float32, torch.bfloat16:
        for name, ours, of_torch in _pairs(dtype, device):
            ratio = _median_ms(ours, device) / _median_ms(of_torch, device)
            ratios[f"{str(dtype).removeprefix('torch.')} {name}"] = ratio
    return ratios
