"""The compressor tiled_hadamard for tensors on the host or, by script_kernels.cu, on a GPU."""

import ctypes
import functools
from collections.abc import Sequence

import torch

from starling import _engine
from starling._base.gpu._kernel_library import TYPES, array, launch, operator

COMPRESSOR = "tiled_hadamard"
NUMBERS_PER_RUN = 9  # of a BlockRun (comm/blockwise_compressor.h)

Runs = Sequence[int]
Stream = Sequence[int]  # the lower and the upper half of a random stream's key


class _TileCall(ctypes.Structure):
    """That of comm/compressors/tiled_hadamard/script_kernels.cu."""

    _fields_ = (
        ("runs", ctypes.POINTER(ctypes.c_int64)),
        ("run_count", ctypes.c_int64),
        ("shared", ctypes.c_uint64),
        ("values", ctypes.c_void_p),
        ("type", ctypes.c_int32),
        ("bits", ctypes.c_int32),
    )


@functools.cache
def host_codec(bits: int) -> _engine.BlockCodec:
    return _engine.BlockCodec(COMPRESSOR, bits, False)


def _key(stream: Stream) -> int:
    return stream[0] | stream[1] << 32


def _launch(
    name: str, values: torch.Tensor, runs: Runs, bits: int, stream: Stream, *more: object
) -> None:
    call = _TileCall(
        runs=array(ctypes.c_int64, runs),
        run_count=len(runs) // NUMBERS_PER_RUN,
        shared=_key(stream),
        values=values.data_ptr(),
        type=TYPES[values.dtype],
        bits=bits,
    )
    launch(name, values.device, ctypes.byref(call), *more)


def _encode_on_gpu(
    values: torch.Tensor, message: torch.Tensor, runs: Runs, bits: int, stream: Stream
) -> None:
    _launch("StarlingEncodeTiles", values, runs, bits, stream, ctypes.c_void_p(message.data_ptr()))


def _encode_on_host(
    values: torch.Tensor, message: torch.Tensor, runs: Runs, bits: int, stream: Stream
) -> None:
    kind = TYPES[values.dtype]
    host_codec(bits).encode(runs, values.data_ptr(), kind, _key(stream), message.data_ptr())


def _decode_on_gpu(  # noqa: PLR0917 (The dispatcher passes all arguments by position.)
    messages: Sequence[torch.Tensor],
    out: torch.Tensor,
    runs: Runs,
    bits: int,
    stream: Stream,
    weights: Sequence[float],
    adds: bool,
) -> None:
    addresses = array(ctypes.c_void_p, [message.data_ptr() for message in messages])
    terms = addresses, array(ctypes.c_double, weights), len(messages)
    _launch("StarlingDecodeTiles", out, runs, bits, stream, *terms, ctypes.c_bool(adds))


def _decode_on_host(  # noqa: PLR0917
    messages: Sequence[torch.Tensor],
    out: torch.Tensor,
    runs: Runs,
    bits: int,
    stream: Stream,
    weights: Sequence[float],
    adds: bool,
) -> None:
    sources = [*zip(weights, map(torch.Tensor.data_ptr, messages), strict=True)]
    host_codec(bits).decode(runs, sources, _key(stream), adds, out.data_ptr(), TYPES[out.dtype])


_FORMAT = "int[] runs, int bits, int[] stream"
_encode_tiles = operator(
    "encode_tiles", f"Tensor values, Tensor(a!) message, {_FORMAT}", _encode_on_host, _encode_on_gpu
)
_decode_tiles = operator(
    "decode_tiles",
    f"Tensor[] messages, Tensor(a!) out, {_FORMAT}, float[] weights, bool adds",
    _decode_on_host,
    _decode_on_gpu,
)


def encode_tiles(
    values: torch.Tensor, message: torch.Tensor, runs: Runs, bits: int, stream: Stream
) -> None:
    """As BlockCodec::EncodeBlocks, for flat tensors."""
    _encode_tiles(values, message, runs, bits, stream)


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
    weights = [weight for weight, _ in terms]
    messages = [message for _, message in terms]
    _decode_tiles(messages, out, runs, bits, stream, weights, adds)
