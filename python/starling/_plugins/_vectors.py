"""Shows the engine's vectors to an algorithm as tensors, and its tensors to the engine."""

import contextlib
import types
import weakref
from collections.abc import Callable

import torch

from starling._base.gpu import _device
from starling._plugins._device_defaults import DeviceDefaults


class Vectors:
    """A worker's x and g in host memory, where an address is the tensor's own."""

    def __init__(self, x: torch.Tensor, g: torch.Tensor) -> None:
        self.x = x
        self.g = g

    def address_of(self, tensor: torch.Tensor, is_state: bool = False) -> int:
        """The result is valid until the step ends, and that of a state for good."""
        return tensor.data_ptr()

    def end_step(self) -> None:
        return None

    def on_stream(self) -> contextlib.AbstractContextManager[object]:
        """Inside, torch's work is ordered with the engine's."""
        return contextlib.nullcontext()

    def in_algorithm(self) -> contextlib.AbstractContextManager[object]:
        """Encloses a call of the user's code."""
        return contextlib.nullcontext()

    def service(self, function: Callable[..., object]) -> Callable[..., object]:
        """Wraps a function of the engine, which that code calls."""
        return function


class _GpuVectors(Vectors):
    """Vectors on a GPU, on which the algorithm's new tensors are made too."""

    def __init__(self, x: torch.Tensor, g: torch.Tensor) -> None:
        super().__init__(x, g)
        self._defaults = DeviceDefaults(x.device)

    def in_algorithm(self) -> contextlib.AbstractContextManager[object]:
        return self._defaults.applied()

    def service(self, function: Callable[..., object]) -> Callable[..., object]:
        return self._defaults.suspended_in(function)


def _free(addresses: list[int]) -> None:
    while addresses:
        _device.free(addresses.pop())


class _ScriptVectors(_GpuVectors):
    """In a script, the engine's GPU is torch, which finds tensors by registered addresses."""

    def __init__(self, x: _device.Buffer, g: _device.Buffer) -> None:
        super().__init__(_device.view(x), _device.view(g))
        self._known = {self.x.data_ptr(): x[0], self.g.data_ptr(): g[0]}
        self._of_states: list[int] = []
        self._of_step: list[int] = []
        weakref.finalize(self, _free, self._of_states)
        weakref.finalize(self, _free, self._of_step)

    def address_of(self, tensor: torch.Tensor, is_state: bool = False) -> int:
        if tensor.data_ptr() in self._known:
            return self._known[tensor.data_ptr()]
        address = _device.address_of(tensor.view(-1))
        (self._of_states if is_state else self._of_step).append(address)
        return address

    def end_step(self) -> None:
        _free(self._of_step)


def _cuda_tensor(buffer: _device.Buffer, card: int) -> torch.Tensor:
    address, count, type_name = buffer
    interface = {
        "data": (address, False),
        "shape": (count,),
        "typestr": {"F32": "<f4", "F64": "<f8"}[type_name],
        "version": 2,
    }
    array = types.SimpleNamespace(__cuda_array_interface__=interface)
    return torch.as_tensor(array, device=torch.device("cuda", card))


class _CudaVectors(_GpuVectors):
    """In `starling train`, the engine owns the GPU's memory, and each worker has a CUDA stream."""

    def __init__(
        self, x: _device.Buffer, g: _device.Buffer, card: int, stream: Callable[[], int]
    ) -> None:
        if not torch.cuda.is_available():
            raise ValueError("an algorithm in Python needs a torch with CUDA to run on a GPU")
        super().__init__(_cuda_tensor(x, card), _cuda_tensor(g, card))
        self._stream = stream

    def on_stream(self) -> contextlib.AbstractContextManager[object]:
        device = self.x.device
        stream = torch.cuda.default_stream(device)
        if address := self._stream():
            stream = torch.cuda.ExternalStream(address, device)
        return _device.on_stream(stream)


def vectors_of(
    owner: str, x: int, g: int, count: int, type_name: str, card: int, stream: Callable[[], int]
) -> Vectors:
    """`owner` says whose addresses these are: "host", "torch" or "cuda"."""
    buffers = (x, count, type_name), (g, count, type_name)
    if owner == "torch":
        return _ScriptVectors(*buffers)
    if owner == "cuda":
        return _CudaVectors(*buffers, card, stream)
    return Vectors(*map(_device.view, buffers))
