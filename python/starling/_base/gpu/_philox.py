"""The engine's random streams (core/random/random.h) in torch's integer operations.

A stream is the lower and the upper half of its key. Each is an int, or an int64 tensor with one
stream in each row.
"""

import torch

from starling._base.gpu._packing import scalar

Stream = tuple[int | torch.Tensor, int | torch.Tensor]
_WORD = scalar(0xFFFFFFFF)
_COMPRESSION = 8  # Purpose::kCompression


def _philox(counter: tuple[torch.Tensor, ...], key: Stream) -> list[torch.Tensor]:
    # Products wrap around in int64. Their upper halves are cut off where they would matter.
    a, b, c, d = counter
    low, high = (k if isinstance(k, torch.Tensor) else scalar(k) for k in key)
    for _ in range(10):
        first = a * 0xD2511F53
        second = c * 0xCD9E8D57
        a = (second >> 32 ^ b ^ low) & _WORD
        c = (first >> 32 ^ d ^ high) & _WORD
        b = second
        d = first
        low = low + 0x9E3779B9
        high = high + 0xBB67AE85
    return [a, b & _WORD, c, d & _WORD]


def words(stream: Stream, blocks: torch.Tensor) -> torch.Tensor:
    """Returns the four 32-bit words of each of `blocks`, which has one row or one per stream."""
    zero = blocks.new_zeros(())
    four = _philox((blocks & _WORD, blocks >> 32, zero, zero), stream)
    return torch.stack(four, -1).flatten(1)


def of_parts(
    stream: Stream, rows: int, count: int, device: torch.device
) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns a stream for each of `count` parts of each row, as dct.cc derives them."""
    parts = torch.arange(count, device=device).expand(rows, count)
    zero = parts.new_zeros(())
    low, high, _, _ = _philox((zero + _COMPRESSION, zero, parts, zero), stream)
    return low.reshape(-1, 1), high.reshape(-1, 1)
