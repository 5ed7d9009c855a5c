"""Sends flat tensors through the compressor tiled_hadamard, and checks a GPU's kernels for it."""

import functools
import math
from collections.abc import Sequence

import torch

from starling import _engine
from starling._base._errors import ConfigError, RunError
from starling._base.gpu import _kernels


class TileCodec:
    """Encodes the `tensors` of a flat tensor. The signs of a message come from `seed`."""

    def __init__(self, bits: int, tensors: _engine.FlatTensors) -> None:
        self._bits = bits
        self._runs = _kernels.host_codec(bits).runs(tensors)
        self.message_bytes = _kernels.host_codec(bits).bytes(tensors, False)

    def encode(self, values: torch.Tensor, seed: int) -> torch.Tensor:
        message = values.new_empty(self.message_bytes, dtype=torch.uint8)
        _kernels.encode_tiles(values, message, self._runs, self._bits, _engine.signs_of_seed(seed))
        return message

    def decode_mean(self, messages: Sequence[torch.Tensor], seed: int, out: torch.Tensor) -> None:
        terms = [(1 / len(messages), message) for message in messages]
        stream = _engine.signs_of_seed(seed)
        _kernels.decode_tiles(terms, out, self._runs, self._bits, stream, adds=False)


_SHAPES = [64, 132], [9], [37, 21]


def _sample(dtype: torch.dtype) -> torch.Tensor:
    """Returns values of _SHAPES with dense, flagged and sparse blocks, and a NaN."""
    generator = torch.Generator().manual_seed(0)
    count = sum(map(math.prod, _SHAPES))
    values = torch.randn(count, generator=generator, dtype=torch.float32, device="cpu")
    values[2000:4000:3] = 0
    values[4000:6000] *= values[4000:6000] > 1.5
    values[7000] = math.nan
    return values.to(dtype)


def _has_bits_of_host(device: torch.device, bits: int, dtype: torch.dtype) -> bool:
    codec = TileCodec(bits, _engine.FlatTensors(_SHAPES))
    results = []
    for values in _sample(dtype), _sample(dtype).to(device):
        message = codec.encode(values, 0)
        codec.decode_mean([message, message], 0, values)
        results.append((message.cpu(), values.cpu().double().nan_to_num(math.pi)))
    return all(map(torch.equal, *results))


@functools.cache
def problem_of(device: torch.device) -> str:
    """Returns why the codec cannot run on `device`, or "". It loads each kernel, and tries it."""
    if device.type == "cpu":
        return ""
    if device.type != "cuda" or torch.version.hip:
        return f"the kernels are for CUDA, not for {'ROCm' if torch.version.hip else device.type}"
    cases = (4, torch.float32), (2, torch.bfloat16), (3, torch.float16), (8, torch.float64)
    try:
        wrong = [dtype for bits, dtype in cases if not _has_bits_of_host(device, bits, dtype)]
    except RunError as error:
        return str(error)
    if not wrong:
        return ""
    gpu = torch.cuda.get_device_name(device)
    return f"on the {gpu}, the kernels for {wrong[0]} do not give the host's result"


def require_kernels(device: torch.device) -> None:
    if problem := problem_of(device):
        raise ConfigError(f"{_kernels.COMPRESSOR} cannot quantize on {device}: {problem}")
