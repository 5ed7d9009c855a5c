"""The engine's compressor hadamard, for tensors on the host or on the engine's GPU."""

import contextlib
from collections.abc import Iterator, Sequence

import torch

from starling import _engine
from starling._base.gpu import _device
from starling._base.gpu._hadamard import Tensors


@contextlib.contextmanager
def _buffers_of(*tensors: torch.Tensor) -> Iterator[list[_device.Buffer]]:
    buffers = [*map(_device.buffer_of, tensors)]
    try:
        yield buffers
    finally:
        if _device.is_gpu(tensors[0].device):
            for address, _, _ in buffers:
                _device.free(address)


class HadamardCodec:
    """Encodes parts of flat tensors on `device`. The signs of a message come from `seed`."""

    def __init__(self, bits: int, device: torch.device) -> None:
        self._codec = _engine.HadamardCodec(bits, _device.is_gpu(device))

    def message_bytes(self, tensors: Tensors, dtype: torch.dtype) -> int:
        return self._codec.bytes(tensors, dtype == torch.float64)

    def encode(self, tensors: Tensors, values: torch.Tensor, seed: int) -> torch.Tensor:
        message = values.new_empty(self.message_bytes(tensors, values.dtype), dtype=torch.uint8)
        with _buffers_of(values, message) as (source, target):
            self._codec.encode(tensors, source, seed, target)
        return message

    def decode_mean(
        self, tensors: Tensors, messages: Sequence[torch.Tensor], seed: int, out: torch.Tensor
    ) -> None:
        with _buffers_of(out, *messages) as (target, *sources):
            terms = [(1 / len(sources), source) for source in sources]
            self._codec.decode(tensors, terms, seed, target)
