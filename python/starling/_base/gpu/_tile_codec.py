"""Sends flat tensors through the compressor tiled_hadamard, and times that."""

from collections.abc import Sequence

import torch

from starling import _engine
from starling._base.gpu import _instants, _kernels

_TIMED_COLUMNS = 1024
_MOST_TIMED_ENTRIES = 6 << 20  # as in a bucket of DDP's
_TIMED_RUNS = 3


class TileCodec:
    """Encodes the `tensors` of a flat tensor. The signs of a message come from `seed`."""

    def __init__(self, bits: int, tensors: _engine.FlatTensors) -> None:
        self._bits = bits
        self._runs = _kernels.host_codec(bits).runs(tensors)
        self.message_bytes = _kernels.host_codec(bits).bytes(tensors, False)

    def _blocks(self, seed: int) -> _kernels.Blocks:
        return _kernels.Blocks(self._runs, self._bits, _engine.signs_of_seed(seed))

    def encode(self, values: torch.Tensor, seed: int) -> torch.Tensor:
        message = values.new_empty(self.message_bytes, dtype=torch.uint8)
        _kernels.encode_blocks(values, message, self._blocks(seed))
        return message

    def decode_mean(self, messages: Sequence[torch.Tensor], seed: int, out: torch.Tensor) -> None:
        terms = [(1 / len(messages), message) for message in messages]
        _kernels.decode_blocks(terms, out, self._blocks(seed), adds=False)


def ms_per_entry(device: torch.device, entries: int) -> float:
    """Times the encoding and decoding of a bucket of a model with so many `entries`, on a GPU."""
    rows = max(1, min(entries // 8, _MOST_TIMED_ENTRIES) // _TIMED_COLUMNS)
    codec = TileCodec(4, _engine.FlatTensors([[rows, _TIMED_COLUMNS]]))
    values = torch.arange(rows * _TIMED_COLUMNS, dtype=torch.float32, device=device).sin_()
    instants = [_instants.now(device)]
    for _ in range(_TIMED_RUNS):
        message = codec.encode(values, 0)
        codec.decode_mean([message], 0, values)
        instants.append(_instants.now(device))
    torch.cuda.current_stream(device).synchronize()
    return min(map(_instants.elapsed_ms, instants, instants[1:])) / len(values)
