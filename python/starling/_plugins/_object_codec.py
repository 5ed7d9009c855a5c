"""Writes Python objects as JSON and raw memory, and reads them back.

Reading makes tensors, arrays and plain values, and asks its caller about any other class or
function. Objects that exist both when saving and when loading are referred to by their paths.
"""

import collections
import decimal
import enum
import fractions
import pathlib
import random
import sys
import types
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy
import torch

from starling._base import _torch_internals
from starling._plugins import _contents
from starling._plugins._contents import Content
from starling._plugins._storages import Storage

# Immutable types that can be rebuilt from their str().
_BY_TEXT: dict[str, Any] = {
    kind.__name__: kind
    for kind in (complex, fractions.Fraction, decimal.Decimal, pathlib.PosixPath, torch.device)
}
_BY_BOUNDS: dict[str, Any] = {"range": range, "slice": slice}
_TRUSTED_TYPES = (
    *(bool, bytearray, dict, float, frozenset, int, list, object, set, str, tuple),
    *(collections.Counter, collections.OrderedDict, collections.defaultdict, collections.deque),
    *(types.SimpleNamespace, random.Random, numpy.random.RandomState, torch.Generator, torch.Size),
)
_TRUSTED_PACKAGES = ("numpy.random.", "torch.nn.modules.", "torch.optim.")  # only their classes


class UnsavableError(Exception):
    """Raised for an object whose state Python does not expose, so that it cannot be saved."""

    def __init__(self, value: object) -> None:
        super().__init__(type(value).__name__)
        self.is_iterator = _contents.is_iterator(value)


def _look_up(module: str, name: str) -> object:
    found: object = sys.modules.get(module)
    for word in name.split("."):
        found = getattr(found, word, None)
    return found


def _look_up_in_packages(module: str, name: str) -> object:
    """Finds what a run has saved that imported the user's file without its package."""
    modules = [other for other in list(sys.modules) if other.endswith("." + module)]
    found = [_look_up(other, name) for other in modules]
    defined = [code for code in found if getattr(code, "__module__", None) in modules]
    return defined[0] if len(defined) == 1 else None


def _torch_type(name: str) -> torch.dtype:
    dtype = vars(torch)[name.removeprefix("torch.")]
    if not isinstance(dtype, torch.dtype):
        raise TypeError(name)
    return dtype


def _is_trusted(code: object) -> bool:
    return isinstance(code, type) and (
        code in _TRUSTED_TYPES or code.__module__.startswith(_TRUSTED_PACKAGES)
    )


class Encoder:
    """A serializer of Python objects into JSON records, which preserves aliases and views.

    `paths` maps the ids of the objects that the Decoder will already have to their paths, and
    `storages` is the memory that it will have. Other memory is collected in `new_storages`.
    """

    def __init__(self, paths: Mapping[int, str], storages: Mapping[str, Storage]) -> None:
        self._paths = paths
        self._known = [(p, s.device, s.address, s.address + s.size) for p, s in storages.items()]
        # It keeps the objects alive, so that their ids are not reused.
        self._numbers: dict[int, tuple[int, object]] = {}
        self._addresses: dict[tuple[torch.device, int, int], int] = {}
        self.new_storages: list[Storage] = []

    def content(self, value: object) -> dict[str, Any]:
        content = _contents.content_of(value)
        record: dict[str, Any] = {"plain": content.raw_state, "parts": {}}
        if isinstance(value, torch.Tensor):
            record["plain"] = None
            record["data"] = self._tensor(value)
        for role, items in content.references.items():
            record["parts"][role] = [self.value(item) for item in items]
        return record

    def value(self, value: Any) -> Any:
        kind = type(value)
        if kind in _contents.SCALARS:
            return value
        if id(value) in self._paths:
            return ["known", self._paths[id(value)]]
        if id(value) in self._numbers:
            number, _ = self._numbers[id(value)]
            return ["again", number]
        record = self._immutable(value)
        if record is not None:
            return record
        number = len(self._numbers)
        self._numbers[id(value)] = number, value
        if isinstance(value, torch.Tensor):
            is_parameter = kind is torch.nn.Parameter
            needs_grad = value.requires_grad and value.is_leaf
            return ["tensor", number, is_parameter, needs_grad, self.content(value)]
        if kind is numpy.ndarray and not value.dtype.hasobject:
            return ["array", number, *self._array(value)]
        if kind is numpy.random.Generator:
            return ["generator", number, self.value(value.bit_generator)]
        if _contents.is_resource(value) or _contents.is_iterator(value):
            raise UnsavableError(value)
        try:
            _contents.new_empty(kind)
        except TypeError:
            raise UnsavableError(value) from None
        return ["object", number, self.value(kind), self.content(value)]

    def _immutable(self, value: Any) -> list[Any] | None:
        kind = type(value)
        if _BY_TEXT.get(kind.__name__) is kind:
            return ["text", kind.__name__, str(value)]
        if _BY_BOUNDS.get(kind.__name__) is kind:
            return ["bounds", kind.__name__, self.value((value.start, value.stop, value.step))]
        if kind is bytes:
            return ["bytes", value.hex()]
        if kind is torch.dtype:
            return ["torch type", str(value)]
        if isinstance(value, numpy.dtype):
            return ["numpy type", self.value(numpy.lib.format.dtype_to_descr(value))]
        if isinstance(value, numpy.generic):
            return ["scalar", self.value(value.dtype), value.tobytes().hex()]
        if isinstance(value, enum.Enum):
            return ["member", self.value(kind), value.name]
        if kind in (tuple, frozenset, torch.Size) or (
            isinstance(value, tuple) and hasattr(kind, "_make")  # a named tuple
        ):
            return ["tuple", self.value(kind), [self.value(item) for item in value]]
        if isinstance(value, _contents.ATOMS):
            raise UnsavableError(value)
        if callable(value):
            module = getattr(value, "__module__", None) or ""
            for name in getattr(value, "__qualname__", ""), getattr(value, "__name__", ""):
                if _look_up(module, name) is value:
                    return ["named", module, name]
        return None

    def _locate(self, storage: Storage, address: int, item_size: int) -> tuple[str | int, int]:
        """Returns the path or number of the storage that holds `address`, and the offset in it."""
        first = storage.address
        size = storage.size
        key = storage.device, first, size
        for path, device, begin, end in self._known:
            is_inside = begin <= first < first + size <= end and storage.device == device
            if is_inside and (address - begin) % item_size == 0:
                return path, (address - begin) // item_size
        if key not in self._addresses or not size:
            self._addresses[key] = len(self.new_storages)
            self.new_storages.append(storage)
        return self._addresses[key], (address - first) // item_size

    def _tensor(self, tensor: torch.Tensor) -> list[Any]:
        if tensor.layout == torch.sparse_coo:
            parts = _torch_internals.sparse_parts(tensor)
            return ["sparse", *map(self._tensor, parts), list(tensor.shape), tensor.is_coalesced()]
        if not _contents.is_dense(tensor):
            raise UnsavableError(tensor)
        storage = Storage(tensor)
        item_size = tensor.element_size()
        address = storage.address + int(tensor.storage_offset()) * item_size
        location = self._locate(storage, address, item_size)
        return [str(tensor.dtype), *location, list(tensor.shape), list(tensor.stride())]

    def _array(self, values: "numpy.ndarray[Any, Any]") -> list[Any]:
        if not values.nbytes:
            return [self.value(values.dtype), values.shape, None]
        if Storage.of(values) is None:
            values = values.copy()
        storage = Storage.of(values)
        assert storage is not None
        location = self._locate(storage, values.ctypes.data, 1)
        return [self.value(values.dtype), values.shape, [*location, values.strides]]


class Decoder:
    """A deserializer that rebuilds Python objects from the JSON records of Encoder.

    It raises LookupError, TypeError, ValueError or RuntimeError for data that do not fit.
    """

    def __init__(
        self,
        known: Mapping[str, object],
        storages: Mapping[str, Storage],
        new_storages: Sequence[Storage],
        admit: Callable[[str, object], None],
    ) -> None:
        self._known = known
        self._admit = admit
        self._storages: dict[str | int, Storage] = dict(enumerate(new_storages))
        self._storages.update(storages.items())
        self._decoded: dict[int, object] = {}

    def fill(self, value: Any, record: Mapping[str, Any]) -> None:
        """Gives a known object the content of `record`."""
        if "data" in record:
            data = self._tensor(record["data"])
            if data.is_sparse:
                value.copy_(data)
            elif _geometry(value) != _geometry(data):
                value.data = data
        self._restore(value, record)

    def _restore(self, value: object, record: Mapping[str, Any]) -> None:
        references = {role: list(map(self.value, items)) for role, items in record["parts"].items()}
        _contents.restore(value, Content(references, record["plain"]))

    def value(self, record: Any) -> Any:
        match record:
            case ["known", path]:
                return self._known[path]
            case ["again", number]:
                return self._decoded[number]
            case ["named", module, name]:
                found = _look_up(module, name) or _look_up_in_packages(module, name)
                if not callable(found):
                    raise LookupError(f"{module}.{name}")
                if not _is_trusted(found):
                    self._admit(f"{module}.{name}", found)
                return found
            case ["text", kind, text]:
                return _BY_TEXT[kind](text)
            case ["bounds", kind, bounds]:
                return _BY_BOUNDS[kind](*self.value(bounds))
            case ["bytes", text]:
                return bytes.fromhex(text)
            case ["torch type", name]:
                return _torch_type(name)
            case ["numpy type", description]:
                return numpy.lib.format.descr_to_dtype(self.value(description))
            case ["scalar", dtype, text]:
                return numpy.frombuffer(bytes.fromhex(text), self.value(dtype))[0]
            case ["member", kind, name]:
                return self.value(kind).__members__[name]
            case ["tuple", kind, items]:
                kind = self.value(kind)
                items = list(map(self.value, items))
                if kind in (frozenset, torch.Size):
                    return kind(items)
                return tuple.__new__(kind, items)
            case ["tensor", number, is_parameter, needs_grad, content]:
                tensor = self._tensor(content["data"])
                if is_parameter:
                    tensor = torch.nn.Parameter(tensor, requires_grad=False)
                self._decoded[number] = tensor.requires_grad_(needs_grad)
                self._restore(tensor, content)
            case ["array", number, dtype, shape, location]:
                self._decoded[number] = self._array(self.value(dtype), shape, location)
            case ["generator", number, bits]:
                self._decoded[number] = numpy.random.Generator(self.value(bits))
            case ["object", number, kind, content]:
                self._decoded[number] = _contents.new_empty(self.value(kind))
                self._restore(self._decoded[number], content)
            case list() | dict():
                raise ValueError("an entry is of no known kind")
            case _:
                return record
        return self._decoded[number]

    def _tensor(self, record: Sequence[Any]) -> torch.Tensor:
        if record[0] == "sparse":
            _, indices, values, shape, is_coalesced = record
            tensor = torch.sparse_coo_tensor(self._tensor(indices), self._tensor(values), shape)
            return tensor.coalesce() if is_coalesced else tensor
        dtype, storage, offset, shape, stride = record
        return self._storages[storage].view(_torch_type(dtype), offset, shape, stride)

    def _array(
        self, dtype: "numpy.dtype[Any]", shape: Sequence[int], location: Sequence[Any] | None
    ) -> "numpy.ndarray[Any, Any]":
        if dtype.hasobject:
            raise TypeError("an array holds objects")
        if location is None:
            return numpy.empty(shape, dtype)
        storage, offset, strides = location
        memory = self._storages[storage].view(torch.uint8).numpy()
        return numpy.ndarray(shape, dtype, memory, offset, strides)


def _geometry(tensor: torch.Tensor) -> tuple[object, ...]:
    return tensor.data_ptr(), tensor.dtype, tensor.shape, tensor.stride()
