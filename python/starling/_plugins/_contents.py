"""Reads and replaces what one Python object holds, without running the code of its class."""

import array
import collections
import contextlib
import dataclasses
import decimal
import enum
import fractions
import functools
import gc
import io
import itertools
import json
import logging
import operator
import pathlib
import random
import threading
import types
from collections.abc import Iterable, Iterator
from typing import Any

import numpy
import torch

from starling._base import _torch_internals
from starling._plugins._parts import Part

ATOMS = (
    *(type(None), type(...), bool, int, float, complex, str, bytes, range, slice, enum.Enum),
    *(fractions.Fraction, decimal.Decimal, pathlib.PurePath),
    *(numpy.generic, numpy.dtype, torch.dtype, torch.device, torch.Size),
)
SCALARS = frozenset((type(None), bool, int, float, str))  # JSON has them

# Objects of these modules belong to the process or to the engine, and are no state of a method.
_RESOURCE_MODULES = tuple(
    "_thread. asyncio. concurrent. logging. matplotlib. mlflow. multiprocessing. socket. "
    "starling._ subprocess. tempfile. tensorboard threading. torch._dynamo. torch.cuda. "
    "torch.distributed. torch.profiler. torch.utils.tensorboard. tqdm. typing. wandb. "
    "weakref.".split()
)
_RESOURCE_TYPES = (
    type,
    types.ModuleType,
    io.IOBase,
    threading.Thread,
    logging.Logger,
    logging.Handler,
)


@dataclasses.dataclass
class Content:
    """A shallow snapshot of one Python object.

    `references` lists the objects that it refers to by their role, such as "attributes" or "keys".
    `raw_state` is whatever else it holds, such as a random generator's state.
    """

    references: dict[str, list[Any]] = dataclasses.field(default_factory=dict)
    raw_state: Any = None

    def is_same(self, other: "Content") -> bool:
        if self.raw_state != other.raw_state or self.references.keys() != other.references.keys():
            return False
        return all(
            len(objects) == len(other.references[role])
            and all(map(operator.is_, objects, other.references[role]))
            for role, objects in self.references.items()
        )

    def children(self) -> Iterator[tuple[str, object]]:
        """Yields each referenced object that is not an atom, with a path suffix such as ".x"."""
        for role, values in self.references.items():
            if not set(map(type, values)) <= SCALARS:
                for label, value in zip(self.labels(role), values, strict=True):
                    if not isinstance(value, ATOMS):
                        yield label, value

    def labels(self, role: str) -> Iterable[str]:
        if role == "attributes":
            return (f".{name}" for name in self.references["names"])
        if role == "values":
            keys = enumerate(self.references["keys"])
            return (f"[{key!r}]" if _is_literal(key) else f"[#{i}]" for i, key in keys)
        prefix = "" if role == "entries" else f".{role}"
        count = len(self.references[role])
        if prefix and count == 1:
            return [prefix]
        return (f"{prefix}[{i}]" for i in range(count))


def _is_literal(key: object) -> bool:
    return all(map(_is_literal, key)) if type(key) is tuple else isinstance(key, ATOMS)


def is_resource(value: object) -> bool:
    """Returns whether `value` is code, a file, a lock or the like, which is never inspected."""
    if isinstance(value, Part):
        return False
    return isinstance(value, _RESOURCE_TYPES) or f"{type(value).__module__}.".startswith(
        _RESOURCE_MODULES
    )


def is_iterator(value: object) -> bool:
    """Returns whether `value` is a built-in iterator, whose position cannot be restored."""
    return isinstance(value, Iterator) and not hasattr(value, "__dict__") and not _slots(value)


def is_dense(value: Any) -> bool:
    return (
        type(value) in (torch.Tensor, torch.nn.Parameter)
        and value.layout == torch.strided
        and not (value.is_quantized or value.is_meta or value.is_nested)
        and not (value.is_conj() or value.is_neg())
    )


def _slots(value: object) -> dict[str, types.MemberDescriptorType]:
    return {
        name: slot
        for kind in type(value).__mro__
        if "__slots__" in vars(kind)
        for name, slot in vars(kind).items()
        if isinstance(slot, types.MemberDescriptorType)
    }


def _attributes(value: object) -> dict[str, Any]:
    attributes = dict(vars(value)) if type(value).__dictoffset__ else {}
    for name, slot in _slots(value).items():
        with contextlib.suppress(AttributeError):  # It is not set.
            attributes[name] = slot.__get__(value)
    return {
        name: item for name, item in attributes.items() if not str(name).startswith("_starling_")
    }


def _dict_type(value: object) -> Any:
    return collections.OrderedDict if isinstance(value, collections.OrderedDict) else dict


def _as_text(state: object) -> str:
    return json.dumps(state, default=lambda values: values.tolist())


def _read_iterator(value: object, content: Content) -> None:
    referents = gc.get_referents(value)
    if isinstance(value, types.GeneratorType):
        frame = value.gi_frame
        content.references["locals"] = list(frame.f_locals.values()) if frame else []
        referents = [item for item in referents if is_iterator(item)]  # those of its `for` loops
        content.raw_state = frame and frame.f_lasti
    elif isinstance(value, itertools.count):
        content.raw_state = repr(value)
    else:
        content.raw_state = operator.length_hint(value, -1)
    content.references["source"] = referents


def _read_function(value: types.FunctionType, content: Content) -> None:
    content.references["closure"] = list(value.__closure__ or ())
    content.references["defaults"] = [
        *(value.__defaults__ or ()),
        *(value.__kwdefaults__ or {}).values(),
    ]


def content_of(value: Any) -> Content:
    """Returns what `value` holds, apart from the memory of a dense tensor or an array."""
    content = Content()
    references = content.references
    attributes = _attributes(value)
    references["names"] = list(attributes)
    references["attributes"] = list(attributes.values())
    if isinstance(value, dict):
        items = list(_dict_type(value).items(value))
        references["keys"] = [k for k, _ in items]
        references["values"] = [v for _, v in items]
        if isinstance(value, collections.defaultdict):
            references["default_factory"] = [value.default_factory]
    elif isinstance(value, list | tuple | set | frozenset | collections.deque):
        references["entries"] = list(value)
        content.raw_state = value.maxlen if isinstance(value, collections.deque) else None
    elif isinstance(value, torch.Tensor):
        references["grad"] = [value.grad if value.is_leaf else None]
        if is_dense(value):
            content.raw_state = [value.data_ptr(), str(value.dtype), value.shape, value.stride()]
        else:
            content.raw_state = _torch_internals.version(value)
    elif isinstance(value, numpy.ndarray):
        if value.dtype == object:
            references["entries"] = list(value.flat)
    elif isinstance(value, bytearray | array.array):
        content.raw_state = bytes(value).hex()
    elif isinstance(value, torch.Generator):
        content.raw_state = _as_text(value.get_state())
    elif isinstance(value, random.Random) and not isinstance(value, random.SystemRandom):
        content.raw_state = _as_text(value.getstate())
    elif isinstance(value, numpy.random.RandomState):
        content.raw_state = _as_text(value.get_state(legacy=False))
    elif isinstance(value, numpy.random.BitGenerator):
        content.raw_state = _as_text(value.state)
    elif isinstance(value, numpy.random.Generator):
        references["bit_generator"] = [value.bit_generator]
    elif isinstance(value, types.CellType):
        references["cell_contents"] = []
        with contextlib.suppress(ValueError):  # It is empty.
            references["cell_contents"] = [value.cell_contents]
    elif isinstance(value, types.FunctionType):
        _read_function(value, content)
    elif isinstance(value, types.MethodType | types.BuiltinMethodType | types.MethodWrapperType):
        references["__self__"] = [value.__self__]
    elif isinstance(value, functools.partial):
        references["arguments"] = [value.func, *value.args, *value.keywords.values()]
    elif is_iterator(value):
        _read_iterator(value, content)
    return content


def _restore_attributes(value: object, attributes: dict[str, Any]) -> None:
    slots = _slots(value)
    for name in _attributes(value).keys() - attributes.keys():
        if name in slots:
            slots[name].__delete__(value)
        else:
            del vars(value)[name]
    for name, item in attributes.items():
        if name in slots:
            slots[name].__set__(value, item)
        else:
            vars(value)[name] = item


def restore(value: Any, content: Content) -> None:
    """Gives `value` the content that an object of its type had, apart from a tensor's data."""
    references = content.references
    raw_state = content.raw_state
    _restore_attributes(
        value, dict(zip(references["names"], references["attributes"], strict=True))
    )
    if isinstance(value, dict):
        kind = _dict_type(value)
        kind.clear(value)
        for key, item in zip(references["keys"], references["values"], strict=True):
            kind.__setitem__(value, key, item)
        if isinstance(value, collections.defaultdict):
            [value.default_factory] = references["default_factory"]
    elif isinstance(value, list):
        list.__init__(value, references["entries"])
    elif isinstance(value, set):
        set.__init__(value, references["entries"])
    elif isinstance(value, collections.deque):
        collections.deque.__init__(value, references["entries"], raw_state)
    elif isinstance(value, torch.Tensor):
        if value.is_leaf:
            [value.grad] = references["grad"]
    elif isinstance(value, numpy.ndarray):
        for i, item in enumerate(references.get("entries", ())):
            value[numpy.unravel_index(i, value.shape)] = item
    elif isinstance(value, bytearray):
        value[:] = bytes.fromhex(raw_state)
    elif isinstance(value, array.array):
        value[:] = array.array(value.typecode, bytes.fromhex(raw_state))
    elif isinstance(value, torch.Generator):
        value.set_state(torch.tensor(json.loads(raw_state), dtype=torch.uint8, device="cpu"))
    elif isinstance(value, random.Random) and raw_state is not None:
        version, words, gaussian = json.loads(raw_state)
        value.setstate((version, tuple(words), gaussian))
    elif isinstance(value, numpy.random.RandomState):
        value.set_state(json.loads(raw_state))
    elif isinstance(value, numpy.random.BitGenerator):
        value.state = json.loads(raw_state)
    elif isinstance(value, types.CellType) and references["cell_contents"]:
        [value.cell_contents] = references["cell_contents"]


def new_empty(kind: Any) -> Any:
    """Returns an object for `restore` to fill. Raises TypeError if `kind` hides what it holds."""
    in_resource_module = f"{kind.__module__}.".startswith(_RESOURCE_MODULES)
    is_resource_type = issubclass(kind, _RESOURCE_TYPES) or in_resource_module
    if is_resource_type and not issubclass(kind, Part):  # Its __del__ may close or delete things.
        raise TypeError(kind)
    if kind in (torch.Generator, numpy.random.RandomState, bytearray):
        return kind()
    if issubclass(kind, numpy.random.BitGenerator) and kind.__module__.startswith("numpy."):
        return kind(0)
    bases: Any = (collections.OrderedDict, collections.defaultdict, dict, list, set)
    bases += (collections.deque, types.SimpleNamespace, random.Random)
    base = next((base for base in bases if issubclass(kind, base)), None)
    if base is not None:
        return base.__new__(kind)
    # A class written in Python keeps all its state in a __dict__ or in slots.
    if kind is not object and not kind.__dictoffset__ and not hasattr(kind, "__slots__"):
        raise TypeError(kind)
    return object.__new__(kind)
