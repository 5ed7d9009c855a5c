"""Replaces each CUDA kernel of aten by the CPU's, on the memory of the emulated GPU (gpu.h).

Tests make millions of calls on tiny tensors, so most of their time is spent in this file.
"""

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
_NUMBERS, _SEQUENCES = (int, float), (list, tuple)


def _wrapped(value: Any) -> Any:
    if not isinstance(value, _NUMBERS):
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
        runtime.RefereeUse.restype = runtime.RefereeValueBytes.restype = ctypes.c_int64
        runtime.RefereeValues.restype = ctypes.c_void_p
        self.stream_of = torch._C._cuda_getCurrentRawStream  # by the index of a GPU
        self._memory: dict[torch.dtype, torch.Tensor] = {}  # all of the GPU's, as each type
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
        uses = [(k in tensors, is_written) for k, is_written in enumerate(writes.values())]
        reads = name not in _ONLY_WRITE
        widens = name in ("_log_softmax", "_softmax")  # Only CUDA's take float16 to float32.

        def run(*arguments: Any, **options: Any) -> Any:
            call = _Call(self, name)
            given = [
                call.to_cpu(_wrapped(value) if is_tensor else value, is_written, reads)
                for value, (is_tensor, is_written) in zip(arguments, uses, strict=False)
            ]
            for key, value in options.items():
                options[key] = call.to_cpu(value, writes[key], False)
            call.check_and_count(arguments)
            if widens and given[2]:
                given = [given[0].float(), given[1], False]
            return call.finish(operator(*given, **options))

        self._library.impl(operator, run, "CUDA")

    def _memory_as(self, dtype: torch.dtype) -> torch.Tensor:
        where = self.runtime.RefereeValues(), _CPU, self.runtime.RefereeValueBytes()
        with torch.inference_mode(False):
            memory = torch.empty(0, dtype=dtype, device=_CPU)
            memory.set_(torch._C._construct_storage_from_data_pointer(*where))
        return self._memory.setdefault(dtype, memory)

    def values(self, tensor: torch.Tensor, device: int, writes: bool) -> torch.Tensor:
        """Returns a CPU tensor over the values of one on the GPU, when its stream gets there."""
        shape, strides, dtype, size = tensor.shape, tensor.stride(), tensor.dtype, tensor.nbytes
        if size == 0:
            return torch.empty(shape, dtype=dtype, device=_CPU)
        if not tensor.is_contiguous():
            steps = zip(shape, strides, strict=True)
            size = (1 + sum((length - 1) * step for length, step in steps)) * dtype.itemsize
        offset = self.runtime.RefereeUse(self.stream_of(device), tensor.data_ptr(), size, writes)
        if offset < 0:
            raise RuntimeError("referee: an operation races with a kernel of NCCL")
        memory = self._memory[dtype] if dtype in self._memory else self._memory_as(dtype)
        return memory.as_strided(shape, strides, offset // dtype.itemsize)


class _Call:
    """One call of an operator."""

    def __init__(self, kernels: Kernels, name: str) -> None:
        self._kernels, self._name, self._counts = kernels, name, kernels.counts
        self._devices: list[int] = []
        self._of_host: list[torch.Tensor] = []
        self._pairs: dict[int, tuple[torch.Tensor, torch.Tensor]] = {}  # by the id of the alias
        self._outs: list[tuple[torch.Tensor, torch.Tensor]] = []  # which it may resize
        self._bytes = 0

    def to_cpu(self, value: Any, writes: bool, also_reads: bool) -> Any:
        if not isinstance(value, torch.Tensor):
            if isinstance(value, _SEQUENCES):
                return [self.to_cpu(one, writes, also_reads) for one in value]
            if type(value) is torch.device and value.type == "cuda":
                self._devices.append(torch.empty(0, device=value).get_device())
                return _CPU
            return None if type(value) is torch.Generator else value
        device = value.get_device()
        if device < 0:
            self._of_host.append(value)
            return value
        self._devices.append(device)
        alias = self._kernels.values(value, device, writes)
        self._pairs[id(alias)] = pair = value, alias
        if writes:
            self._outs.append(pair)
        self._bytes += value.nbytes * (2 if writes and also_reads else 1)
        return alias

    def check_and_count(self, arguments: tuple[Any, ...]) -> None:
        of_host = self._of_host
        is_mixed = len(set(self._devices)) > 1 or (of_host and any(t.dim() for t in of_host))
        if is_mixed and self._name not in _TAKE_CPU_TENSORS:
            raise RuntimeError(f"Expected all tensors to be on the same device (in {self._name})")
        self._counts["operations"] += 1
        waits = self._name in _WAIT
        if of_host and self._name == "copy_":
            self._counts["copied_bytes"] += arguments[0].nbytes
            waits = not any(arguments[2:])  # non_blocking
        if waits:
            stream = ctypes.c_void_p(self._kernels.stream_of(self._devices[0]))
            self._kernels.runtime.cudaStreamSynchronize(stream)

    def finish(self, result: Any) -> Any:
        for tensor, alias in self._outs:
            if tensor.shape == alias.shape:
                continue
            if tensor.numel():  # The alias has grown into other tensors.
                raise RuntimeError(f"referee: {self._name} has resized an output that had entries")
            tensor.resize_(alias.shape)
            self._kernels.values(tensor, tensor.get_device(), True).copy_(alias)
        result = self._to_gpu(result)
        self._counts["device_bytes"] += self._bytes
        return result

    def _to_gpu(self, value: Any) -> Any:
        if not isinstance(value, torch.Tensor):
            return type(value)(map(self._to_gpu, value)) if isinstance(value, _SEQUENCES) else value
        if id(value) in self._pairs:
            return self._pairs[id(value)][0]
        if self._name == "copy_":
            return value
        device = self._devices[0]
        made = torch.empty_strided(value.shape, value.stride(), dtype=value.dtype, device=device)
        self._kernels.values(made, device, True).copy_(value)
        self._bytes += made.nbytes
        return made
