"""Tensors over the engine's buffers, and the operations of its GPU (python/loop/torch_device.h)."""

import bisect
import contextlib
import ctypes
import functools
import itertools
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import torch

from starling._base._errors import ConfigError, RunError
from starling._base.gpu import (
    _batches,
    _compressors,
    _constants,
    _list_kernels,
    _progress_dots,
    _rows,
)

# Address, number of elements, and their type.
Buffer = tuple[int, int, str]

_TYPES = {
    "F32": (torch.float32, 4),
    "F64": (torch.float64, 8),
    "F16": (torch.float16, 2),
    "BF16": (torch.bfloat16, 2),
    "I32": (torch.int32, 4),
    "I64": (torch.int64, 8),
    "U8": (torch.uint8, 1),
}
_TYPE_NAMES = {dtype: name for name, (dtype, _) in _TYPES.items()}
# Operations take this many elements at a time, so that no temporary is as large as the model.
_CHUNK = 1 << 23


class Scattered(NamedTuple):
    """A vector whose elements lie in several tensors, which may have narrower types."""

    dtype: torch.dtype  # for the engine
    parts: Callable[[int, int], Iterator[torch.Tensor]]  # flat views, from one element to another


_Provide = Callable[[], torch.Tensor | Scattered]

_gpu: torch.device | None = None
# The memory that the engine knows, by address: its size, and what returns it as a flat tensor.
_blocks: dict[int, tuple[int, _Provide]] = {}
_block_starts: list[int] = []  # sorted, since a large model has thousands
_blocks_lock = threading.RLock()  # Lanes have threads of their own.
_scattered_addresses: set[int] = set()
# The engine only passes a GPU's addresses back to us, so these need not be real.
_handles = itertools.count(1 << 62, 1 << 40)


def is_gpu(device: torch.device) -> bool:
    """Returns whether the engine must leave all work on this device's memory to torch."""
    return device.type != "cpu"


def of(model: object) -> torch.device:
    """Returns where a module or a list of them lies. Anything else is refused later."""
    modules = model if isinstance(model, list | tuple) else [model]
    parameters = (p for m in modules if isinstance(m, torch.nn.Module) for p in m.parameters())
    return next((p.device for p in parameters if is_gpu(p.device)), torch.device("cpu"))


def current(device: torch.device) -> contextlib.AbstractContextManager[object]:
    """Inside, `device` is this thread's current one."""
    device_guard = getattr(getattr(torch, device.type, None), "device", None)
    return device_guard(device) if device_guard and is_gpu(device) else contextlib.nullcontext()


def stream(device: torch.device, is_new: bool = False) -> "torch.cuda.Stream | None":
    """Returns this thread's stream or a new one, and None for the CPU."""
    if not is_gpu(device):
        return None
    runtime = getattr(torch, device.type)
    return runtime.Stream(device) if is_new else runtime.current_stream(device)


@contextlib.contextmanager
def on_stream(chosen: "torch.cuda.Stream | None") -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        if chosen is not None:
            stack.enter_context(current(chosen.device))
            stack.enter_context(getattr(torch, chosen.device.type).stream(chosen))
        yield


def chunk() -> int:
    return _CHUNK


def use(device: torch.device) -> None:
    """Makes `device` the GPU on which the engine allocates."""
    global _gpu
    if _blocks and device != _gpu:
        raise ConfigError(f"this process trains on {_gpu} already, so it cannot use {device}")
    _gpu = device


def _add_block(address: int, size: int, provide: _Provide) -> None:
    with _blocks_lock:
        if address not in _blocks:
            bisect.insort(_block_starts, address)
        _blocks[address] = size, provide


def _block_at(address: int) -> tuple[int, _Provide] | None:
    """Returns the start of the block that has `address`, if there is one."""
    with _blocks_lock:
        if not (after := bisect.bisect_right(_block_starts, address)):
            return None
        start = _block_starts[after - 1]
        length, provide = _blocks[start]
    return (start, provide) if address < start + length else None


def register_provider(size: int, provide: _Provide) -> int:
    """Returns an address for the engine, until `free`. Each use of it calls `provide`."""
    address = next(_handles)
    _add_block(address, size, provide)
    return address


def register_scattered(size: int, vector: Scattered) -> int:
    address = register_provider(size, lambda: vector)
    _scattered_addresses.add(address)
    return address


def address_of(tensor: torch.Tensor) -> int:
    """Returns the address by which `view` finds a flat tensor, until `free`."""
    if not is_gpu(tensor.device):
        return tensor.data_ptr()
    return register_provider(len(tensor) * tensor.element_size(), lambda: tensor)


def buffer_of(tensor: torch.Tensor) -> Buffer:
    """As `address_of`."""
    return address_of(tensor), len(tensor), _TYPE_NAMES[tensor.dtype]


def synchronize(device: torch.device) -> None:
    if is_gpu(device):
        getattr(torch, device.type).synchronize(device)


def _register(block: torch.Tensor) -> int:
    _add_block(block.data_ptr(), len(block), lambda: block)
    return block.data_ptr()


def allocate(size: int) -> int:
    return _register(torch.zeros(size, dtype=torch.uint8, device=_gpu))


def allocate_page_locked(size: int) -> int:
    pinned = _gpu is not None and _gpu.type == "cuda"
    return _register(torch.zeros(size, dtype=torch.uint8, device="cpu", pin_memory=pinned))


def free(address: int) -> None:
    with _blocks_lock:
        if address in _blocks:
            del _block_starts[bisect.bisect_left(_block_starts, address)]
            del _blocks[address]
    _scattered_addresses.discard(address)
    if not _blocks:
        _constants.release()


@functools.lru_cache(maxsize=1024)
def _array_type(size: int) -> "type[ctypes.Array[ctypes.c_char]]":
    return ctypes.c_char * size


class _Parts(NamedTuple):
    """The flat tensors that hold one range of a scattered vector."""

    dtype: torch.dtype
    tensors: list[torch.Tensor]


def view(buffer: Buffer, owner: object = None) -> torch.Tensor:
    """Returns a flat tensor that shares the buffer's memory, and keeps its `owner` alive."""
    found = _find(buffer, owner)
    assert not isinstance(found, _Parts)
    return found


def _find(buffer: Buffer, owner: object = None) -> torch.Tensor | _Parts:
    address, count, name = buffer
    dtype, size = _TYPES[name]
    if count == 0:
        return torch.empty(0, dtype=dtype, device="cpu")
    if found := _block_at(address):
        start, provide = found
        block = provide()
        begin = address - start
        end = begin + count * size
        if not isinstance(block, Scattered):
            if block.dtype == dtype:  # This saves two views for each message of a bucket.
                return block.data[begin // size : end // size]
            return block.data.view(torch.uint8)[begin:end].view(dtype)
        width = torch.finfo(block.dtype).bits // 8
        return _Parts(block.dtype, [*block.parts(begin // width, end // width)])
    memory = _array_type(count * size).from_address(address)
    vars(memory)["owner"] = owner
    return torch.frombuffer(memory, dtype=dtype)


def _chunks(*tensors: torch.Tensor) -> Iterator[tuple[torch.Tensor, ...]]:
    return zip(*(tensor.split(_CHUNK) for tensor in tensors), strict=True)


def _weighted_sum(weights: list[float], out: torch.Tensor, *sources: torch.Tensor) -> None:
    _list_kernels.weighted_sums(weights, [out], *([source] for source in sources))


def _dot(_: list[float], x: torch.Tensor, y: torch.Tensor) -> float:
    return float(sum(a.double().dot(b.double()) for a, b in _chunks(x, y)))


def _set_dots(_: list[float], dots: torch.Tensor, *vectors: torch.Tensor) -> None:
    _progress_dots.measure(dots, _chunks(*vectors), adds=False)


def _add_dots(_: list[float], dots: torch.Tensor, *vectors: torch.Tensor) -> None:
    _progress_dots.measure(dots, _chunks(*vectors), adds=True)


def _sum_words(_: list[float], x: torch.Tensor, total: torch.Tensor) -> None:
    total.copy_(x.view(torch.int64).sum(0, keepdim=True))  # It wraps around.


def _await_stream(_: list[float]) -> None:
    if _gpu is not None and (own := stream(_gpu)) is not None:
        own.synchronize()


def _squared_distance(_: list[float], x: torch.Tensor, y: torch.Tensor) -> float:
    return float(sum((a.double() - b).square_().sum() for a, b in _chunks(x, y)))


def _normalize(eps: list[float], x: torch.Tensor) -> None:
    x.div_(torch.linalg.vector_norm(x, dtype=torch.float64).add_(eps[0]))


def _sums_of_squares(
    _: list[float], x: torch.Tensor, pieces: torch.Tensor, sums: torch.Tensor
) -> None:
    # Only their total is read, and the pieces of a whole gradient leave out nothing but zeros.
    sums.zero_()
    sums[0] = sum(chunk.double().square().sum() for chunk in x.split(_CHUNK))


def _scale_to_norm(limit: list[float], sums: torch.Tensor, x: torch.Tensor) -> None:
    norm = sums.sum().sqrt()
    x.mul_(torch.where(norm > limit[0], limit[0] / norm, 1.0))


def _matrix_product(
    layouts: list[float], a: torch.Tensor, b: torch.Tensor, out: torch.Tensor
) -> None:
    sizes = [int(number) for number in layouts]  # each factor's shape, then its strides
    left = a.as_strided(sizes[0:2], sizes[2:4])
    right = b.as_strided(sizes[4:6], sizes[6:8])
    torch.mm(left, right, out=out.view(sizes[0], sizes[5]))


def _multiply_rows(tensors: list[float], weights: torch.Tensor, values: torch.Tensor) -> None:
    """`tensors` has the offset, the rows and the elements of each tensor in `values`."""
    offsets, rows, counts = ([int(number) for number in tensors[i::3]] for i in range(3))
    _rows.multiply([*map(_rows.Matrix, offsets, rows, counts)], weights, values, _CHUNK)


_OPERATIONS: dict[str, Callable[..., object]] = {
    "zero": lambda _, x: x.zero_(),
    "convert": lambda _, source, target: target.copy_(source),
    "multiply": lambda _, x, y: y.mul_(x),
    "multiply_rows": _multiply_rows,
    "normalize": _normalize,
    "matrix_product": _matrix_product,
    "weighted_sum": _weighted_sum,
    "dot": _dot,
    "set_dots": _set_dots,
    "add_dots": _add_dots,
    "sum_words": _sum_words,
    "await_stream": _await_stream,
    "squared_distance": _squared_distance,
    "sums_of_squares": _sums_of_squares,
    "scale_to_norm": _scale_to_norm,
}


def _run_on_parts(
    name: str, numbers: list[float], operands: list[torch.Tensor | _Parts], scattered: _Parts
) -> None:
    assert name in ("convert", "weighted_sum"), name

    def split(operand: torch.Tensor | _Parts) -> Sequence[torch.Tensor]:
        if isinstance(operand, _Parts):
            return operand.tensors
        if operand.dtype == torch.uint8:  # Copies come as bytes.
            operand = operand.view(scattered.dtype)
        return operand.split([*map(len, scattered.tensors)])

    if name == "convert":
        sources, targets = map(split, operands)
        _batches.copy_all(targets, sources)
    else:
        _list_kernels.weighted_sums(numbers, *map(split, operands))


def run(name: str, numbers: list[float], buffers: list[Buffer]) -> float:
    """Runs an operation for the engine, and returns its result if that is a number."""
    if name == "is_scattered":
        return float(buffers[0][0] in _scattered_addresses)
    tensors: list[Any] = [*map(_find, buffers)]
    if scattered := next((operand for operand in tensors if isinstance(operand, _Parts)), None):
        _run_on_parts(name, numbers, tensors, scattered)
        return 0.0
    operation, _, compressor = name.partition(" ")
    if compressor:
        return _compressors.run(operation, compressor, numbers, tensors)
    if name in _list_kernels.RULES:
        _list_kernels.optimizer_step(name, numbers, [tensors])
        return 0.0
    if name not in _OPERATIONS:
        raise RunError(f"the algorithm uses the operation {name}, which needs the model on the CPU")
    result = _OPERATIONS[name](numbers, *tensors)
    return result if isinstance(result, float) else 0.0
