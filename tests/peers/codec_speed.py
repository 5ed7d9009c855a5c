"""Times the compressor tiled_hadamard beside a copy of the same gradient, on one thread or a GPU.

    PYTHON -m tests.peers.codec_speed [--device cuda] [--bits 4 2] [--dtype bfloat16]

It prints the median ratios of repetitions that take turns. Decoding takes two messages.
"""

import argparse
import math
import statistics
import time
from collections.abc import Callable
from typing import NamedTuple

import torch
from starling import _engine
from starling._base.gpu import _device, _kernels


class Gradient(NamedTuple):
    name: str
    shapes: list[tuple[int, ...]]
    share_of_zeros: float = 0


_BLOCK_OF_GPT = [(384, 128), (384,), (128, 128), (128,), (512, 128), (512,), (128, 512), (128,)]
_GRADIENTS = [
    Gradient("square", [(1024, 1024)]),
    Gradient("odd", [(999, 1001)]),
    Gradient("wide", [(16, 65536)]),
    Gradient("narrow", [(16384, 64)]),
    Gradient("narrower", [(65536, 16)]),
    Gradient("narrowest", [(262144, 4)]),
    Gradient("convolution", [(384, 301, 3, 3)]),
    Gradient("small GPT", 5 * _BLOCK_OF_GPT),
    Gradient("half zeros", [(1024, 1024)], 0.5),
    Gradient("sparse", [(1024, 1024)], 0.95),
    Gradient("square", [(10240, 10240)]),
    Gradient("odd", [(9999, 10001)]),
    Gradient("wide", [(16, 6553600)]),
    Gradient("narrower", [(6553600, 16)]),
]


def _seconds(work: Callable[[], object], device: torch.device) -> float:
    """On a GPU several launches follow each other, so that their latency does not count."""
    calls = 10 if _device.is_gpu(device) else 1
    _device.synchronize(device)
    begin = time.perf_counter()
    for _ in range(calls):
        work()
    _device.synchronize(device)
    return (time.perf_counter() - begin) / calls


def _measure(bits: int, gradient: Gradient, values: torch.Tensor) -> list[float]:
    """Returns the bits per entry, and the times of encoding and decoding in copies."""
    tensors = _engine.FlatTensors(gradient.shapes)
    runs = _kernels.host_codec(bits).runs(tensors)
    size = _kernels.host_codec(bits).bytes(tensors, False)
    first, second = values.new_zeros(2, size, dtype=torch.uint8)
    out = torch.zeros_like(values)
    stream = _engine.signs_of_seed(0)
    terms = [(0.5, first), (0.5, second)]
    blocks = _kernels.Blocks(runs, bits, stream)
    _kernels.encode_blocks(values, second, blocks)
    works: list[Callable[[], object]] = [
        lambda: out.copy_(values),
        lambda: _kernels.encode_blocks(values, first, blocks),
        lambda: _kernels.decode_blocks(terms, out, blocks, adds=False),
    ]
    rows = []
    for _ in range(101 if len(values) < 10**7 else 5):
        copy, encode, decode = (_seconds(work, values.device) for work in works)
        rows.append((encode / copy, decode / copy))
    return [8 * size / len(values), *map(statistics.median, zip(*rows, strict=True))]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--device", default="cpu")
    parser.add_argument("--bits", nargs="+", type=int, default=[4, 2])
    parser.add_argument("--dtype", default="float32")
    args = parser.parse_args()
    torch.set_num_threads(1)
    _engine.set_most_sweep_threads(1)
    print(f"{'gradient':12}      values bits    sent  encode  decode")
    for gradient in _GRADIENTS:
        count = sum(map(math.prod, gradient.shapes))
        values = torch.randn(count, device=args.device).to(getattr(torch, args.dtype))
        if gradient.share_of_zeros:
            values *= torch.rand(count, device=args.device) >= gradient.share_of_zeros
        for bits in args.bits:
            cells = (f"{one:7.2f}" for one in _measure(bits, gradient, values))
            print(f"{gradient.name:12} {count:11,} {bits:4}", *cells, flush=True)


if __name__ == "__main__":
    main()
