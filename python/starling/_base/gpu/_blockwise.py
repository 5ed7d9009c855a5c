"""Runs the operations of BlockwiseTorchKernels in python/loop/torch_device.cc."""

import torch

from starling._base.gpu import _hadamard, _kernels

NAMES = _kernels.COMPRESSOR, "hadamard"
_ELEMENTS = 5  # the place of a run's elements among its numbers


def _elements_of(runs: list[int]) -> _hadamard.Tensors:
    step = _kernels.NUMBERS_PER_RUN
    return [*zip(runs[_ELEMENTS::step], runs[_ELEMENTS + 1 :: step], strict=True)]


def encode(name: str, bits: int, numbers: list[float], tensors: list[torch.Tensor]) -> None:
    """`numbers` are the runs and the stream. `tensors` are the values and the message."""
    *runs, low, high = map(int, numbers)
    values, message = tensors
    if name == _kernels.COMPRESSOR:
        _kernels.encode_tiles(values, message, runs, bits, (low, high))
    else:
        _hadamard.encode_tensors(_elements_of(runs), values, bits, (low, high), message)


def decode(name: str, bits: int, numbers: list[float], tensors: list[torch.Tensor]) -> None:
    """`numbers` go on with whether to add, and the weights. The result precedes the messages."""
    out, *messages = tensors
    *runs, low, high, adds = map(int, numbers[: -len(messages)])
    terms = [*zip(numbers[-len(messages) :], messages, strict=True)]
    if name == _kernels.COMPRESSOR:
        _kernels.decode_tiles(terms, out, runs, bits, (low, high), adds=bool(adds))
    else:
        _hadamard.decode_tensors(_elements_of(runs), terms, bits, (low, high), out, adds=bool(adds))
