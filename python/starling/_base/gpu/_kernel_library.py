"""Loads the CUDA kernels (core/device/cuda/script_library.cuh), and launches them for torch.

Each kernel is also an operator of torch, with the host's code for tensors on the CPU. An emulated
GPU can thus replace it, as it does torch's own.
"""

import ctypes
import functools
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import torch

from starling._base._errors import RunError

_LIBRARY = Path(__file__).with_name("kernels.cuda.so")
TYPES = {torch.float32: 0, torch.float64: 1, torch.float16: 2, torch.bfloat16: 3}  # as DType
_defining = threading.Lock()  # Lanes have threads of their own.

Stream = Sequence[int]  # the lower and the upper half of a random stream's key
Terms = Sequence[tuple[float, torch.Tensor]]  # each a weight and a message


class _ScriptStream(ctypes.Structure):
    """That of script_library.cuh."""

    _fields_ = (("stream", ctypes.c_void_p), ("gpu", ctypes.c_int32))


@functools.cache
def _library() -> ctypes.CDLL:
    if not _LIBRARY.exists():
        raise RunError("this package has no CUDA kernels; in a clone, build //python:kernels")
    return ctypes.CDLL(str(_LIBRARY))


def driver_version() -> str:
    """Returns the latest CUDA that the driver supports."""
    major, minor = divmod(_library().StarlingDriverVersion(), 1000)
    return f"{major}.{minor // 10}"


def array(kind: Any, values: Sequence[float]) -> Any:
    return (kind * len(values))(*values)


def key_of(stream: Stream) -> int:
    return stream[0] | stream[1] << 32


def terms_for_kernel(weights: Sequence[float], messages: Sequence[torch.Tensor]) -> list[object]:
    """Returns the three arguments of MessagesAt in script_compressors.cu."""
    addresses = array(ctypes.c_void_p, [message.data_ptr() for message in messages])
    return [addresses, array(ctypes.c_double, weights), len(messages)]


def terms_for_host(
    weights: Sequence[float], messages: Sequence[torch.Tensor]
) -> list[tuple[float, int]]:
    return [*zip(weights, map(torch.Tensor.data_ptr, messages), strict=True)]


def function(name: str, result_type: Any) -> Any:
    found = getattr(_library(), name)
    found.restype = result_type
    return found


def launch(name: str, device: torch.device, *arguments: object) -> None:
    """Calls a function of the library, which starts its kernels on torch's current stream."""
    with torch.cuda.device(device):
        where = _ScriptStream(torch.cuda.current_stream(device).cuda_stream, device.index or 0)
        error = function(name, ctypes.c_char_p)(ctypes.byref(where), *arguments)
    if error is not None:
        raise RunError(f"the kernel {name} has not started: {error.decode()}")


@functools.cache
def _operators() -> torch.library.Library:
    """They stay defined while the result lives."""
    return torch.library.Library("starling", "DEF")


def operator(
    name: str, parameters: str, on_host: Callable[..., None], on_gpu: Callable[..., None]
) -> Callable[..., None]:
    """Returns an operator that writes its second argument. Its first call defines it."""

    def run(first: torch.Tensor | list[torch.Tensor], *others: object) -> None:
        is_cuda = (first[0] if isinstance(first, list) else first).is_cuda
        (on_gpu if is_cuda else on_host)(first, *others)

    @functools.cache
    def defined() -> Any:
        _operators().define(f"{name}({parameters}) -> ()")
        _operators().impl(name, run, "CompositeExplicitAutograd")
        return getattr(torch.ops.starling, name)

    def call(*arguments: object) -> None:
        with _defining:
            found = defined()
        found(*arguments)

    return call
