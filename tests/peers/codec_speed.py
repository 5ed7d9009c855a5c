"""Times the compressor hadamard beside a copy of the same gradient, on one thread.

    PYTHON -m tests.peers.codec_speed

It prints the median ratios of repetitions that take turns. Decoding takes two messages.
"""

import statistics
import time
from collections.abc import Callable

import torch
from starling import _engine
from starling._base.gpu._device import buffer_of

_REPETITIONS_BY_SIZE = {1_000_000: 201, 100_000_000: 5}


def _seconds(work: Callable[[], object]) -> float:
    begin = time.perf_counter()
    work()
    return time.perf_counter() - begin


def _ratios(bits: int, gradient: torch.Tensor, out: torch.Tensor) -> list[float]:
    codec = _engine.HadamardCodec(bits, False)
    whole = [(0, len(gradient))]
    messages = torch.zeros(2, codec.bytes(whole, False), dtype=torch.uint8)
    first, second = map(buffer_of, messages)
    source = buffer_of(gradient)
    target = buffer_of(out)
    codec.encode(whole, source, 0, second)
    rows = []
    for _ in range(_REPETITIONS_BY_SIZE[len(gradient)]):
        copy = _seconds(lambda: out.copy_(gradient))
        encode = _seconds(lambda: codec.encode(whole, source, 0, first))
        decode = _seconds(lambda: codec.decode(whole, [(0.5, first), (0.5, second)], 0, target))
        rows.append((encode / copy, decode / copy))
    return [*map(statistics.median, zip(*rows, strict=True))]


def main() -> None:
    torch.set_num_threads(1)
    _engine.set_most_sweep_threads(1)
    print("     values bits  encode  decode")
    for size in _REPETITIONS_BY_SIZE:
        gradient = torch.randn(size)
        out = torch.zeros(size)
        for bits in 8, 4, 3, 2, 1:
            print(f"{size:11,} {bits:4}", *(f"{one:7.2f}" for one in _ratios(bits, gradient, out)))


if __name__ == "__main__":
    main()
