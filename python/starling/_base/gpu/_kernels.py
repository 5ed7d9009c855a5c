"""The blockwise compressors for tensors on the host or, by their kernels, on a GPU."""

import ctypes
import functools
from collections.abc import Sequence
from typing import Any, NamedTuple

import torch

from starling import _engine
from starling._base.gpu._kernel_library import (
    TYPES,
    Stream,
    Terms,
    array,
    function,
    key_of,
    launch,
    operator,
    terms_for_host,
    terms_for_kernel,
)

COMPRESSOR = "tiled_hadamard"
# The library's functions that make a BlockCodec, by the compressor's name.
CODECS = {COMPRESSOR: "StarlingTiledHadamardCodec", "hadamard": "StarlingHadamardCodec"}
_NUMBERS_PER_RUN = 9  # of a BlockRun (comm/blockwise_compressor.h)


class Blocks(NamedTuple):
    """Which blocks of a flat tensor a message has, and how they are encoded."""

    runs: Sequence[int]
    bits: int
    signs: Stream
    compressor: str = COMPRESSOR


class _BlockCall(ctypes.Structure):
    """That of comm/compressors/script_compressors.cu."""

    _fields_ = (
        ("codec", ctypes.c_void_p),
        ("runs", ctypes.POINTER(ctypes.c_int64)),
        ("run_count", ctypes.c_int64),
        ("shared", ctypes.c_uint64),
        ("values", ctypes.c_void_p),
        ("type", ctypes.c_int32),
    )


@functools.cache
def host_codec(bits: int, compressor: str = COMPRESSOR) -> _engine.BlockCodec:
    return _engine.BlockCodec(compressor, bits, False)


@functools.cache
def _gpu_codec(bits: int, compressor: str) -> int:
    return int(function(CODECS[compressor], ctypes.c_void_p)(bits))


def _launch(name: str, values: torch.Tensor, blocks: Blocks, *more: object) -> None:
    call = _BlockCall(
        codec=_gpu_codec(blocks.bits, blocks.compressor),
        runs=array(ctypes.c_int64, blocks.runs),
        run_count=len(blocks.runs) // _NUMBERS_PER_RUN,
        shared=key_of(blocks.signs),
        values=values.data_ptr(),
        type=TYPES[values.dtype],
    )
    launch(name, values.device, ctypes.byref(call), *more)


# An operator takes the fields of Blocks one by one.


def _encode_on_gpu(values: torch.Tensor, message: torch.Tensor, *blocks: Any) -> None:
    _launch("StarlingEncodeBlocks", values, Blocks(*blocks), ctypes.c_void_p(message.data_ptr()))


def _encode_on_host(values: torch.Tensor, message: torch.Tensor, *blocks: Any) -> None:
    runs, bits, signs, compressor = blocks
    host_codec(bits, compressor).encode(
        runs, values.data_ptr(), TYPES[values.dtype], key_of(signs), message.data_ptr()
    )


def _decode_on_gpu(
    messages: list[torch.Tensor], out: torch.Tensor, weights: list[float], adds: bool, *blocks: Any
) -> None:
    terms = terms_for_kernel(weights, messages)
    _launch("StarlingDecodeBlocks", out, Blocks(*blocks), *terms, ctypes.c_bool(adds))


def _decode_on_host(
    messages: list[torch.Tensor], out: torch.Tensor, weights: list[float], adds: bool, *blocks: Any
) -> None:
    runs, bits, signs, compressor = blocks
    terms = terms_for_host(weights, messages)
    host_codec(bits, compressor).decode(
        runs, terms, key_of(signs), adds, out.data_ptr(), TYPES[out.dtype]
    )


_BLOCKS = "int[] runs, int bits, int[] signs, str compressor"
_encode = operator(
    "encode_blocks",
    f"Tensor values, Tensor(a!) message, {_BLOCKS}",
    _encode_on_host,
    _encode_on_gpu,
)
_decode = operator(
    "decode_blocks",
    f"Tensor[] messages, Tensor(a!) out, float[] weights, bool adds, {_BLOCKS}",
    _decode_on_host,
    _decode_on_gpu,
)


def encode_blocks(values: torch.Tensor, message: torch.Tensor, blocks: Blocks) -> None:
    """As BlockCodec::EncodeBlocks, for flat tensors."""
    _encode(values, message, *blocks)


def decode_blocks(terms: Terms, out: torch.Tensor, blocks: Blocks, *, adds: bool) -> None:
    """As BlockCodec::DecodeBlocks."""
    weights, messages = map(list, zip(*terms, strict=True))
    _decode(messages, out, weights, adds, *blocks)
