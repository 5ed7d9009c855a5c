"""Replaces each CUDA kernel of aten by the CPU's, on the memory of the emulated GPU (gpu.h)."""

import collections
import ctypes
import warnings
from typing import Any

import torch

_CPU = torch.device("cpu")
_WITHOUT_KERNEL = set(
    "_efficientzerotensor _fused_sdp_choice _reshape_alias as_strided empty empty_strided "
    "is_set_to record_stream resize_ set_ unfold view view_as_complex view_as_real".split()
)
_TAKE_CPU_TENSORS = {"_index_put_impl_", "copy_", "index"}
_ONLY_WRITE = {"_foreach_copy_", "_foreach_zero_", "copy_", "fill_", "zero_"}
# The host needs their results, or the sizes of these.
_WAIT = {"_local_scalar_dense", "_unique2", "bincount", "equal", "masked_select", "nonzero"}


def _stream(device: torch.device) -> ctypes.c_void_p:
    return ctypes.c_void_p(torch._C._cuda_getCurrentRawStream(device.index))


def _wrapped(value: Any) -> Any:
    if not isinstance(value, int | float):
        return value
    return torch.tensor(value, dtype=torch.float64 if type(value) is float else None, device=_CPU)


class Kernels:
    """They stay registered while this object lives."""

    def __init__(self, runtime: ctypes.CDLL) -> None:
        if torch.version.cuda is None:
            raise ImportError(f"the referee needs a CUDA build of torch, not {torch.__version__}")
        self.runtime = runtime
        self.counts: collections.Counter[str] = collections.Counter()
        runtime.RefereeUse.argtypes = [*[ctypes.c_void_p] * 2, ctypes.c_size_t, ctypes.c_bool]
        runtime.RefereeUse.restype = ctypes.c_void_p
        self._library = torch.library.Library("aten", "IMPL")
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # that a kernel is replaced
            for full_name in torch._C._dispatch_get_all_op_names():
                self._replace(full_name)
        # These have no twin on the CPU.
        torch.backends.cudnn.enabled = False
        torch.backends.cuda.enable_cudnn_sdp(False)
        torch.backends.cuda.enable_flash_sdp(False)
        torch.backends.cuda.enable_mem_efficient_sdp(False)

    def _replace(self, full_name: str) -> None:
        name, _, overload = full_name.removeprefix("aten::").partition(".")
        if not full_name.startswith("aten::") or name in _WITHOUT_KERNEL:
            return
        has_kernel = torch._C._dispatch_has_kernel_for_dispatch_key(full_name, "CUDA")
        if not has_kernel and full_name != "aten::copy_":
            return
        operator = getattr(getattr(torch.ops.aten, name), overload or "default")
        parameters = operator._schema.arguments
        writes = {p.name: p.alias_info is not None and p.alias_info.is_write for p in parameters}
        # A tensor that wraps a number arrives as that number, which most operators do not take.
        wraps = [] if torch._C._should_allow_numbers_as_tensors(name) else parameters
        tensors = {k for k, p in enumerate(wraps) if isinstance(p.type, torch.TensorType)}

        def run(*arguments: Any, **options: Any) -> Any:
            call = _Call(self, name)
            arguments = tuple(_wrapped(v) if k in tensors else v for k, v in enumerate(arguments))
            given = [
                call.to_cpu(value, is_written, name not in _ONLY_WRITE)
                for value, is_written in zip(arguments, writes.values(), strict=False)
            ]
            named = {key: call.to_cpu(value, writes[key], False) for key, value in options.items()}
            call.check_and_count(arguments)
            if name in ("_log_softmax", "_softmax") and given[2]:  # Only CUDA's widen float16.
                given = [given[0].float(), given[1], False]
            return call.finish(operator(*given, **named))

        self._library.impl(operator, run, "CUDA")

    def values(self, tensor: torch.Tensor, writes: bool) -> torch.Tensor:
        """Returns a CPU tensor over the values of one on the GPU, when its stream gets there."""
        alias = torch.empty(0, dtype=tensor.dtype, device=_CPU)
        if tensor.numel() == 0:
            return alias.new_empty(tensor.shape)
        steps = zip(tensor.shape, tensor.stride(), strict=True)
        size = (1 + sum((length - 1) * step for length, step in steps)) * tensor.element_size()
        address = self.runtime.RefereeUse(_stream(tensor.device), tensor.data_ptr(), size, writes)
        if address is None:
            raise RuntimeError("referee: an operation races with a kernel of NCCL")
        storage = torch._C._construct_storage_from_data_pointer(address, _CPU, size)
        return alias.set_(storage, 0, tensor.shape, tensor.stride())


class _Call:
    """One call of an operator."""

    def __init__(self, kernels: Kernels, name: str) -> None:
        self._kernels, self._name, self._counts = kernels, name, kernels.counts
        self._devices: list[torch.device] = []
        self._of_host: list[torch.Tensor] = []
        self._originals: dict[torch.Tensor, torch.Tensor] = {}  # by alias
        self._unsized: list[tuple[torch.Tensor, torch.Tensor]] = []  # `out`s that it may resize

    def to_cpu(self, value: Any, writes: bool, also_reads: bool) -> Any:
        if isinstance(value, list | tuple):
            return [self.to_cpu(one, writes, also_reads) for one in value]
        if isinstance(value, torch.device) and value.type == "cuda":
            self._devices.append(torch.empty(0, device=value).device)
            return _CPU
        if not isinstance(value, torch.Tensor):
            return None if isinstance(value, torch.Generator) else value
        if not value.is_cuda:
            self._of_host.append(value)
            return value
        self._devices.append(value.device)
        alias = self._kernels.values(value, writes)
        self._originals[alias] = value
        if writes and value.numel() == 0:
            self._unsized.append((value, alias))
        self._counts["device_bytes"] += value.nbytes * (2 if writes and also_reads else 1)
        return alias

    def check_and_count(self, arguments: tuple[Any, ...]) -> None:
        is_mixed = len(set(self._devices)) > 1 or any(tensor.dim() for tensor in self._of_host)
        if is_mixed and self._name not in _TAKE_CPU_TENSORS:
            raise RuntimeError(f"Expected all tensors to be on the same device (in {self._name})")
        self._counts["operations"] += 1
        waits = self._name in _WAIT
        if self._name == "copy_" and self._of_host:
            self._counts["copied_bytes"] += arguments[0].nbytes
            waits = not any(arguments[2:])  # non_blocking
        if waits:
            self._kernels.runtime.cudaStreamSynchronize(_stream(self._devices[0]))

    def finish(self, result: Any) -> Any:
        for tensor, alias in self._unsized:
            self._kernels.values(tensor.resize_(alias.shape), True).copy_(alias)
        return self._to_gpu(result)

    def _to_gpu(self, value: Any) -> Any:
        if isinstance(value, list | tuple):
            return type(value)(map(self._to_gpu, value))
        if not isinstance(value, torch.Tensor):
            return value
        if value in self._originals or self._name == "copy_":
            return self._originals.get(value, value)
        made = torch.empty_strided(
            value.shape, value.stride(), dtype=value.dtype, device=self._devices[0]
        )
        self._kernels.values(made, True).copy_(value)
        self._counts["device_bytes"] += made.nbytes
        return made
