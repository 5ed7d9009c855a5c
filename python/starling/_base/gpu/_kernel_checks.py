"""Compares each CUDA kernel with the host's code on a small case, before a device is trusted."""

import functools
import itertools
import math
from collections.abc import Callable
from typing import Any

import torch

from starling import _engine
from starling._base._errors import ConfigError, RunError
from starling._base.gpu import _kernel_library, _kernels, _list_kernels
from starling._base.gpu._tile_codec import TileCodec
from starling._base.gpu._vector_kernels import VectorKernels

_SHAPES = [64, 132], [9], [37, 21]
_SIZES = [*map(math.prod, _SHAPES)]
_TILE_SIDE = 128
_BITS = {torch.float32: 4, torch.bfloat16: 2, torch.float16: 3, torch.float64: 8}
_CONFIGS: dict[str, dict[str, Any]] = {
    "hadamard": {"bits": 3},
    "one_bit": {"chunk": 64, "stretch": True},
    "quantize": {"bits": 3, "chunk": 100, "rounding": "STOCHASTIC"},
    "random_k": {"fraction": 0.3},
    "sign": {},
    "top_k": {"chunk": 200, "fraction": 0.1, "fixedCount": True, "mean": "SENDERS"},
}

# It takes four vectors on one device, and returns its results.
_Case = Callable[[torch.Tensor], list[torch.Tensor]]


def _sample(dtype: torch.dtype) -> torch.Tensor:
    """Returns vectors of _SHAPES with dense, flagged and sparse blocks, and a NaN."""
    generator = torch.Generator().manual_seed(0)
    values = torch.randn(4, sum(_SIZES), generator=generator, dtype=torch.float32, device="cpu")
    values[:, 2000:4000:3] = 0
    values[:, 4000:6000] *= values[:, 4000:6000] > 1.5
    values[:, 7000] = math.nan
    return values.to(dtype)


def _codec(vectors: torch.Tensor) -> list[torch.Tensor]:
    # Whole tiles have code of their own, with a shorter way for those without zeros and NaNs.
    whole_tile = vectors.view(-1)[: _TILE_SIDE**2]
    values = torch.cat([whole_tile, whole_tile.nan_to_num() + 8, vectors[0]])
    shapes = [2 * _TILE_SIDE, _TILE_SIDE], *_SHAPES
    codec = TileCodec(_BITS[vectors.dtype], _engine.FlatTensors(shapes))
    message = codec.encode(values, 0)
    codec.decode_mean([message, message], 0, values)
    return [message, values]


def _compressor(name: str, vectors: torch.Tensor) -> list[torch.Tensor]:
    # Sums of whole numbers are exact, in the GPU's order as in the host's.
    wide = vectors[:2, :513].to(torch.promote_types(vectors.dtype, torch.float32)).mul(16).round()
    kernels = VectorKernels(name, _CONFIGS[name])
    aligned, unaligned = wide[:, :512]
    messages = [kernels.encode(values, (1, 2), (3, 4)) for values in (aligned, unaligned)]
    kernels.add_decoded([*zip([0.5, 0.25], messages, strict=True)], (1, 2), aligned)
    return [*messages, aligned]


def _weighted_sums(vectors: torch.Tensor) -> list[torch.Tensor]:
    terms = [vector.split(_SIZES) for vector in vectors]
    _list_kernels.weighted_sums([0.3, -1, 0.7, 2], terms[1], *terms)
    return [vectors]


def _accum_adam(vectors: torch.Tensor) -> list[torch.Tensor]:
    second_moments = vectors[3].abs()
    rows = [*zip(*(vector.split(_SIZES) for vector in (*vectors, second_moments)), strict=True)]
    for number in 1, 2:
        step = _list_kernels.AccumAdamStep(0.9, 0.99, 1e-3, 2, number, lr=0.1, weight_decay=0.1)
        _list_kernels.accum_adam(step, rows)
    return [vectors, second_moments]


def _other_rules(vectors: torch.Tensor) -> list[torch.Tensor]:
    x, gradient, mean, squares = vectors
    for rule, numbers, states in (
        ("adam", [0.9, 0.99, 1e-3, 0.99, 0.1, 0.2, 3], [mean, squares.abs_()]),
        ("sgd", [0.1, 0.1, 0, 0], []),
        ("sgd", [0.1, 0.1, 0.9, 1], [mean]),
        ("sign_sgd", [0.1, 0.1, 0], []),
        ("sign_sgd", [0.1, 0.1, 0.9], [mean]),
    ):
        _list_kernels.optimizer_step(rule, numbers, [(x, gradient, *states)])
    return [vectors]


CASES: dict[str, _Case] = {
    _kernels.COMPRESSOR: _codec,
    **{name: functools.partial(_compressor, name) for name in _CONFIGS},
    "weighted sums": _weighted_sums,
    "AccumAdamW": _accum_adam,
    "the other optimizers": _other_rules,
}


def _comparable(results: list[torch.Tensor]) -> torch.Tensor:
    return torch.cat([one.cpu().double().nan_to_num(math.pi).flatten() for one in results])


@functools.cache
def problem_of(device: torch.device) -> str:
    """Returns why the kernels cannot run on `device`, or "". It loads each one, and tries it."""
    if device.type == "cpu":
        return ""
    if device.type != "cuda" or torch.version.hip:
        return f"the kernels are for CUDA, not for {'ROCm' if torch.version.hip else device.type}"
    try:
        for (name, case), dtype in itertools.product(CASES.items(), _BITS):
            expected = _comparable(case(_sample(dtype)))
            if not torch.equal(_comparable(case(_sample(dtype).to(device))), expected):
                return (
                    f"on the {torch.cuda.get_device_name(device)}, with a driver for CUDA "
                    f"{_kernel_library.driver_version()}, the kernel of {name} for {dtype} does "
                    "not give the host's result"
                )
    except RunError as error:
        return str(error)
    return ""


def require_kernels(device: torch.device, user: str) -> None:
    if problem := problem_of(device):
        raise ConfigError(f"{user} cannot run on {device}: {problem}")
