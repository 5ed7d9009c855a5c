"""The compressors that have kernels for one vector (comm/compressor_kernels.h)."""

import ctypes
import functools
import json
import math
from collections.abc import Callable, Sequence
from typing import Any

import torch

from starling import _engine
from starling._base.gpu._kernel_library import (
    TYPES,
    Stream,
    Terms,
    function,
    key_of,
    launch,
    operator,
    terms_for_host,
    terms_for_kernel,
)

# By a compressor's name: the library's function that makes its kernels, and that one's arguments.
_MAKERS: dict[str, tuple[str, Callable[[dict[str, Any]], list[object]]]] = {
    "hadamard": ("StarlingHadamardKernels", lambda config: [config["bits"]]),
    "one_bit": (
        "StarlingOneBitKernels",
        lambda config: [config["chunk"], config.get("stretch", False)],
    ),
    "quantize": (
        "StarlingQuantizeKernels",
        lambda config: [config["bits"], config["chunk"], config["rounding"] == "STOCHASTIC"],
    ),
    "random_k": ("StarlingRandomKKernels", lambda config: [ctypes.c_double(config["fraction"])]),
    "sign": ("StarlingSignKernels", lambda _: []),
    "top_k": (
        "StarlingTopKKernels",
        lambda config: [
            config["chunk"],
            ctypes.c_double(config["fraction"]),
            config.get("fixedCount", False),
            config["mean"] == "SENDERS",
        ],
    ),
}
NAMES = tuple(_MAKERS)


class _VectorCall(ctypes.Structure):
    """That of comm/compressors/script_compressors.cu."""

    _fields_ = (
        ("kernels", ctypes.c_void_p),
        ("values", ctypes.c_void_p),
        ("count", ctypes.c_int64),
        ("type", ctypes.c_int32),
        ("shared", ctypes.c_uint64),
        ("message_bytes", ctypes.c_int64),
        ("scratch", ctypes.c_void_p),
        ("scratch_bytes", ctypes.c_int64),
    )


_host_compressor = functools.cache(_engine.HostCompressor)


@functools.cache
def _gpu_kernels(name: str, config: str) -> int:
    maker, arguments_of = _MAKERS[name]
    return int(function(maker, ctypes.c_void_p)(*arguments_of(json.loads(config))))


def _describe(
    name: str, config: str, values: torch.Tensor, shared: Stream, message: torch.Tensor
) -> tuple[_VectorCall, torch.Tensor]:
    """Returns the call, and its scratch memory, which must live until the launch."""
    call = _VectorCall(
        kernels=_gpu_kernels(name, config),
        values=values.data_ptr(),
        count=len(values),
        type=TYPES[values.dtype],
        shared=key_of(shared),
        message_bytes=len(message),
    )
    call.scratch_bytes = function("StarlingScratchBytes", ctypes.c_int64)(ctypes.byref(call))
    scratch = message.new_empty(call.scratch_bytes)
    call.scratch = scratch.data_ptr()
    return call, scratch


def _encode_on_gpu(  # noqa: PLR0917 (The dispatcher passes all arguments by position.)
    values: torch.Tensor, message: torch.Tensor, name: str, config: str, shared: Stream, own: Stream
) -> None:
    call, _scratch = _describe(name, config, values, shared, message)
    more = ctypes.c_uint64(key_of(own)), ctypes.c_void_p(message.data_ptr())
    launch("StarlingEncodeVector", values.device, ctypes.byref(call), *more)


def _encode_on_host(  # noqa: PLR0917
    values: torch.Tensor, message: torch.Tensor, name: str, config: str, shared: Stream, own: Stream
) -> None:
    vector = values.data_ptr(), len(values), TYPES[values.dtype]
    _host_compressor(name, config).encode(*vector, key_of(shared), key_of(own), message.data_ptr())


def _add_on_gpu(  # noqa: PLR0917
    messages: Sequence[torch.Tensor],
    out: torch.Tensor,
    name: str,
    config: str,
    shared: Stream,
    weights: Sequence[float],
) -> None:
    call, _scratch = _describe(name, config, out, shared, messages[0])
    terms = terms_for_kernel(weights, messages)
    launch("StarlingAddDecoded", out.device, ctypes.byref(call), *terms)


def _add_on_host(  # noqa: PLR0917
    messages: Sequence[torch.Tensor],
    out: torch.Tensor,
    name: str,
    config: str,
    shared: Stream,
    weights: Sequence[float],
) -> None:
    terms = terms_for_host(weights, messages)
    vector = out.data_ptr(), len(out), TYPES[out.dtype]
    if not _host_compressor(name, config).add_decoded(terms, key_of(shared), *vector):
        out[0] = math.nan  # A kernel cannot report a damaged message either.


_FORMAT = "str name, str config, int[] shared"
_encode = operator(
    "encode_vector",
    f"Tensor values, Tensor(a!) message, {_FORMAT}, int[] own",
    _encode_on_host,
    _encode_on_gpu,
)
_add = operator(
    "add_decoded",
    f"Tensor[] messages, Tensor(a!) out, {_FORMAT}, float[] weights",
    _add_on_host,
    _add_on_gpu,
)


class VectorKernels:
    """Launches the kernels of one of NAMES, for contiguous vectors of float32 or float64.

    `config` is its resolved config in protobuf's JSON. It has no tiles and no compressor inside.
    """

    def __init__(self, name: str, config: dict[str, Any]) -> None:
        self._format = name, json.dumps({k: v for k, v in config.items() if k != "@type"})

    def encode(self, values: torch.Tensor, shared: Stream, own: Stream) -> torch.Tensor:
        size = _host_compressor(*self._format).bytes(len(values), TYPES[values.dtype])
        message = values.new_empty(size, dtype=torch.uint8)
        _encode(values, message, *self._format, shared, own)
        return message

    def add_decoded(self, terms: Terms, shared: Stream, out: torch.Tensor) -> None:
        weights, messages = map(list, zip(*terms, strict=True))
        _add(messages, out, *self._format, shared, weights)
