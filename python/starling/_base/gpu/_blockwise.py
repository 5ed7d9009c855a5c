"""Runs the operations of BlockwiseTorchKernels in python/loop/torch_device.cc."""

import torch

from starling._base.gpu import _kernels

NAMES = tuple(_kernels.CODECS)


def encode(name: str, bits: int, numbers: list[float], tensors: list[torch.Tensor]) -> None:
    """`numbers` are the runs and the stream. `tensors` are the values and the message."""
    *runs, low, high = map(int, numbers)
    values, message = tensors
    _kernels.encode_blocks(values, message, _kernels.Blocks(runs, bits, (low, high), name))


def decode(name: str, bits: int, numbers: list[float], tensors: list[torch.Tensor]) -> None:
    """`numbers` go on with whether to add, and the weights. The result precedes the messages."""
    out, *messages = tensors
    *runs, low, high, adds = map(int, numbers[: -len(messages)])
    terms = [*zip(numbers[-len(messages) :], messages, strict=True)]
    blocks = _kernels.Blocks(runs, bits, (low, high), name)
    _kernels.decode_blocks(terms, out, blocks, adds=bool(adds))
