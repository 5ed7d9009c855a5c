"""The compressor tiled_hadamard as two operators of torch, for tensors on the host or on a GPU.

On a GPU they launch the compressor's script_kernels.cu on torch's current stream. They are
operators so that an emulated GPU can replace them, as it does torch's own.
"""

import ctypes
import functools
from collections.abc import Sequence
from pathlib import Path

import torch

from starling import _engine
from starling._base._errors import RunError

COMPRESSOR = "tiled_hadamard"
_LIBRARY = Path(__file__).with_name("kernels.cuda.so")
NUMBERS_PER_RUN = 9  # of a BlockRun (comm/blockwise_compressor.h)
_TYPES = {torch.float32: 0, torch.float64: 1, torch.float16: 2, torch.bfloat16: 3}  # as DType

Runs = Sequence[int]
Stream = Sequence[int]  # the lower and the upper half of a random stream's key


class _TileCall(ctypes.Structure):
    """That of comm/compressors/tiled_hadamard/script_kernels.cu."""

    _fields_ = (
        ("gpu", ctypes.c_int32),
        ("bits", ctypes.c_int32),
        ("stream", ctypes.c_void_p),
        ("runs", ctypes.POINTER(ctypes.c_int64)),
        ("run_count", ctypes.c_int64),
        ("shared", ctypes.c_uint64),
        ("values", ctypes.c_void_p),
        ("type", ctypes.c_int32),
    )


@functools.cache
def _library() -> ctypes.CDLL:
    if not _LIBRARY.exists():
        raise RunError("this package has no CUDA kernels; in a clone, build //python:kernels")
    library = ctypes.CDLL(str(_LIBRARY))
    library.StarlingEncodeTiles.restype = ctypes.c_char_p
    library.StarlingDecodeTiles.restype = ctypes.c_char_p
    return library


@functools.cache
def host_codec(bits: int) -> _engine.BlockCodec:
    return _engine.BlockCodec(COMPRESSOR, bits, False)


def _key(stream: Stream) -> int:
    return stream[0] | stream[1] << 32


def _launch(
    name: str, values: torch.Tensor, runs: Runs, bits: int, stream: Stream, *more: object
) -> None:
    call = _TileCall(
        gpu=values.device.index,
        bits=bits,
        stream=torch.cuda.current_stream(values.device).cuda_stream,
        runs=(ctypes.c_int64 * len(runs))(*runs),
        run_count=len(runs) // NUMBERS_PER_RUN,
        shared=_key(stream),
        values=values.data_ptr(),
        type=_TYPES[values.dtype],
    )
    with torch.cuda.device(values.device):
        error = getattr(_library(), name)(ctypes.byref(call), *more)
    if error is not None:
        raise RunError(f"the kernel {name} has not started: CUDA says {error.decode()}")


def _encode(
    values: torch.Tensor, message: torch.Tensor, runs: Runs, bits: int, stream: Stream
) -> None:
    if values.is_cuda:
        address = ctypes.c_void_p(message.data_ptr())
        _launch("StarlingEncodeTiles", values, runs, bits, stream, address)
    else:
        kind = _TYPES[values.dtype]
        host_codec(bits).encode(runs, values.data_ptr(), kind, _key(stream), message.data_ptr())


def _decode(  # noqa: PLR0917 (The dispatcher passes all arguments by position.)
    messages: Sequence[torch.Tensor],
    out: torch.Tensor,
    runs: Runs,
    bits: int,
    stream: Stream,
    weights: Sequence[float],
    adds: bool,
) -> None:
    addresses = [message.data_ptr() for message in messages]
    if out.is_cuda:
        count = len(messages)
        terms = (ctypes.c_void_p * count)(*addresses), (ctypes.c_double * count)(*weights), count
        _launch("StarlingDecodeTiles", out, runs, bits, stream, *terms, ctypes.c_bool(adds))
    else:
        sources = [*zip(weights, addresses, strict=True)]
        kind = _TYPES[out.dtype]
        host_codec(bits).decode(runs, sources, _key(stream), adds, out.data_ptr(), kind)


@functools.cache
def _operators() -> torch.library.Library:
    """They stay defined while the result lives."""
    library = torch.library.Library("starling", "DEF")
    common = "int[] runs, int bits, int[] stream"
    library.define(f"encode_tiles(Tensor values, Tensor(a!) message, {common}) -> ()")
    terms = "float[] weights, bool adds"
    library.define(f"decode_tiles(Tensor[] messages, Tensor(a!) out, {common}, {terms}) -> ()")
    library.impl("encode_tiles", _encode, "CompositeExplicitAutograd")
    library.impl("decode_tiles", _decode, "CompositeExplicitAutograd")
    return library


def encode_tiles(
    values: torch.Tensor, message: torch.Tensor, runs: Runs, bits: int, stream: Stream
) -> None:
    """As BlockCodec::EncodeBlocks, for flat tensors."""
    _operators()
    torch.ops.starling.encode_tiles(values, message, runs, bits, stream)


def decode_tiles(
    terms: Sequence[tuple[float, torch.Tensor]],
    out: torch.Tensor,
    runs: Runs,
    bits: int,
    stream: Stream,
    *,
    adds: bool,
) -> None:
    """As BlockCodec::DecodeBlocks. Each term is a weight and a message."""
    _operators()
    weights = [weight for weight, _ in terms]
    messages = [message for _, message in terms]
    torch.ops.starling.decode_tiles(messages, out, runs, bits, stream, weights, adds)
