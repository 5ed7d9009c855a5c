"""Detects changes to state that no worker owns: class attributes, globals and compressors.

The workers of a process and the dry runs share these objects, so no checkpoint can hold them.
Constants, caches, and logs that the method never reads are harmless.
"""

import collections
import functools
import sys
import types
from collections.abc import Iterable, Iterator
from typing import Any

import numpy
import torch

from starling._plugins import _contents, _parts
from starling._plugins._names_in_code import names_in
from starling._plugins._storages import Storage

Snapshot = dict[str, object]  # a fingerprint for each path, or None for what is still empty
GLOBAL = "the variable "

# A method may name a whole data set. Of larger objects only a sample is compared.
_MAX_BYTES = 1 << 18
_MAX_ENTRIES = 1000
_GENERATED = ("__repr__", "__eq__", "__hash__")  # by dataclasses, and they read every field
_DESCRIPTORS = (staticmethod, classmethod, property, functools.cached_property)
_in_own_loop = False


def changes(before: Snapshot, after: Snapshot, with_growth: bool = False) -> list[str]:
    """Returns the paths that differ. Filling what was empty or absent counts only `with_growth`."""
    return [
        path
        for path, fingerprint in after.items()
        if fingerprint != before.get(path) and (with_growth or before.get(path) is not None)
    ]


def enter_own_loop() -> None:
    global _in_own_loop
    _in_own_loop = True


def in_own_loop() -> bool:
    """Returns whether a script trains here, which may change its variables and save them."""
    return _in_own_loop


def _fingerprint(value: object, content: _contents.Content) -> object:
    if isinstance(value, torch.Tensor | numpy.ndarray):
        storage = Storage.of(value)
        if storage is None:
            return content.raw_state
        odd_stride = (storage.size // _MAX_BYTES) | 1
        return storage.digest(step=odd_stride) or None
    if isinstance(value, list | tuple | collections.deque):
        return len(value) or None
    return type(value).__name__, content.raw_state


class SharedState:
    """The globals, class attributes and closures that a plug-in's code can reach by name.

    Args:
        part: The part. It is watched itself if it is a compressor.
        code: Further classes and functions that it uses.
        engine_storages: Memory that the engine saves.
    """

    def __init__(
        self,
        part: _parts.Part,
        code: Iterable[object] = (),
        engine_storages: Iterable[Storage] = (),
    ) -> None:
        self._part_module = type(part).__module__
        self._roots: list[tuple[str, object]] = [("", item) for item in (type(part), *code)]
        if isinstance(part, _parts.Compressor):
            self._roots.append(("self", part))
        self._engine_storages = list(engine_storages)
        self._read: set[str] = set()
        self._written: set[str] = set()
        known = -1
        while known < len(self._read):  # A name that is read may lead to more code.
            known = len(self._read)
            reached = [value for _, value, _ in self._walk()]
        self.ids = set(map(id, reached))

    def snapshot(self) -> Snapshot:
        fingerprints: Snapshot = {}
        for path, value, content in self._walk():
            if isinstance(value, _contents.ATOMS):
                # Not repr() of an int, which has a limit on digits.
                fingerprints[path] = value if value is None or type(value) is int else repr(value)
            elif content is not None and not self._is_engine_memory(value):
                fingerprints[path] = _fingerprint(value, content)
        return fingerprints

    def owns(self, code: object) -> bool:
        """Returns whether the user has written a class or function, or the part names it."""
        return id(code) in self.ids or self._is_user_module(getattr(code, "__module__", None))

    def _is_engine_memory(self, value: object) -> bool:
        storage = Storage.of(value)
        return storage is not None and any(known.holds(storage) for known in self._engine_storages)

    def _is_user_module(self, module: str | None) -> bool:
        if module in (self._part_module, "__main__"):
            return True
        file = getattr(sys.modules.get(module or ""), "__dict__", {}).get("__file__")
        if not file or not file.endswith(".py") or f"{module}.".startswith("starling."):
            return False
        if f"{module}.".startswith(self._part_module.partition(".")[0] + "."):
            return True
        from starling_interpreter import libraries  # It exists once the engine has run Python.

        return not libraries.include(file)

    def _walk(self) -> Iterator[tuple[str, object, _contents.Content | None]]:
        queue = collections.deque(self._roots)
        seen: dict[int, object] = {}
        while queue:
            path, value = queue.popleft()
            if isinstance(value, _contents.ATOMS):
                yield path, value, None
                continue
            if id(value) in seen:
                continue
            seen[id(value)] = value
            content = None
            if isinstance(value, (type, types.FunctionType, types.ModuleType, *_DESCRIPTORS)):
                queue.extend(self._reachable_from_code(value))
            elif not self._belongs_to_others(path, value):
                content = _contents.content_of(value)
                queue.append(("", type(value)))
                queue.extend((path + label, item) for label, item in self._children(content))
            yield path, value, content

    def _belongs_to_others(self, path: str, value: object) -> bool:
        if isinstance(value, _parts.Algorithm):
            return "_starling_started" in vars(value)
        # A script saves its own model and optimizer.
        is_saved_by_script = isinstance(value, torch.nn.Module | torch.optim.Optimizer)
        return _contents.is_resource(value) or (is_saved_by_script and path.startswith(GLOBAL))

    def _children(self, content: _contents.Content) -> Iterator[tuple[str, object]]:
        for role, values in content.references.items():
            if role in ("names", "keys"):
                continue
            for _, label, value in zip(
                range(_MAX_ENTRIES), content.labels(role), values, strict=False
            ):
                name = label[1:]  # without an attribute's dot
                if name in self._read or name not in self._written:
                    yield label, value

    def _reachable_from_code(self, value: Any) -> Iterator[tuple[str, object]]:
        if isinstance(value, _DESCRIPTORS):
            yield from (("", getattr(value, name, None)) for name in ("__func__", "fget", "func"))
        elif isinstance(value, types.FunctionType):
            yield "", vars(value).get("__wrapped__")
            if self._is_user_module(value.__globals__.get("__name__")):
                yield from self._reachable_from_function(value)
        elif isinstance(value, types.ModuleType):
            if self._is_user_module(vars(value).get("__name__")):
                for name in sorted(self._read & vars(value).keys()):
                    yield f"{GLOBAL}{value.__name__}.{name}", vars(value)[name]
        elif self._is_user_module(value.__module__):
            yield from (("", base) for base in value.__bases__)
            for name, item in list(vars(value).items()):
                if isinstance(item, (types.FunctionType, *_DESCRIPTORS)):
                    if name not in _GENERATED:
                        yield "", item
                elif name in self._read and not name.startswith("__"):
                    yield f"{value.__name__}.{name}", item

    def _reachable_from_function(
        self, function: types.FunctionType
    ) -> Iterator[tuple[str, object]]:
        code = function.__code__
        read, written = names_in(code)
        self._read |= read
        self._written |= written
        for name in sorted(read & function.__globals__.keys()):
            if not name.startswith("__"):
                yield GLOBAL + name, function.__globals__[name]
        content = _contents.content_of(function)
        for name, cell in zip(code.co_freevars, content.references["closure"], strict=True):
            if name in read:
                yield GLOBAL + name, cell
        for number, default in enumerate(content.references["defaults"]):
            yield f"default argument {number} of {function.__qualname__}", default
