"""What a module keeps in Python, beside its parameters and buffers."""

import collections
import functools
import io
import pickle
import types
from collections.abc import Callable
from typing import Any

import numpy
import torch
from starling_interpreter import generators

Module = Any  # torch.nn.Module

_DEPTH = 3  # of helper objects within a module whose attributes are remembered
_MOST = 10_000  # entries of a container whose values are looked into


def remember(*roots: Any) -> Callable[[], None]:
    """Returns a function that gives the modules among `roots` their present attributes back."""
    modules = [m for root in roots if isinstance(root, torch.nn.Module) for m in root.modules()]
    own = generators.Own(*modules)
    steps: list[Callable[[], Any]] = [functools.partial(own.restore, own.states())]
    seen = {id(part) for m in modules for part in [*m._parameters.values(), *m._buffers.values()]}
    seen |= set(map(id, modules))

    def refill(container: Any, entries: Any) -> None:
        # Only if it has changed, since other workers may be reading it.
        if isinstance(container, dict):
            same = list(container) == list(entries) and all(
                container[key] is value for key, value in entries.items()
            )
        else:
            same = list(map(id, container)) == list(map(id, entries))
        if not same:
            container.clear()
            (container.extend if hasattr(container, "extend") else container.update)(entries)

    def reset(array: Any, values: Any) -> None:
        if array.shape == values.shape and bool((array != values).any()):
            array[...] = values

    def visit(value: Any, depth: int) -> None:
        if id(value) in seen or depth < 0:
            return
        seen.add(id(value))
        if torch.is_tensor(value):
            if value.layout == torch.strided and not value.requires_grad:
                steps.append(functools.partial(reset, value, value.clone()))
        elif isinstance(value, numpy.ndarray):
            if value.flags.writeable and value.dtype.kind in "biufc":
                steps.append(functools.partial(reset, value, value.copy()))
        elif isinstance(value, dict | list | set) or type(value).__name__ == "deque":
            entries = dict(value) if isinstance(value, dict) else list(value)
            steps.append(functools.partial(refill, value, entries))
            if len(entries) <= _MOST:
                for part in entries.values() if isinstance(entries, dict) else entries:
                    visit(part, depth - 1)
        elif not isinstance(value, type | types.ModuleType | types.FunctionType | types.MethodType):
            if isinstance(getattr(value, "__dict__", None), dict):
                visit(vars(value), depth)

    for module in modules:
        visit(vars(module), _DEPTH)

    def undo() -> None:
        for step in steps:
            step()

    return undo


def numbers(net: Module) -> dict[str, float]:
    return {
        f"{path}.{name}".lstrip("."): value
        for path, module in net.named_modules()
        for name, value in vars(module).items()
        if type(value) in (int, float)
    }


def changed(before: dict[str, float], net: Module) -> list[str]:
    return [name for name, value in numbers(net).items() if before.get(name, value) != value]


def histories(net: Module) -> dict[str, int]:
    """Returns the lengths of the modules' lists, and how often their plain tensors have changed."""
    return {
        f"{path}.{name}".lstrip("."): value._version if torch.is_tensor(value) else len(value)
        for path, module in net.named_modules()
        for name, value in vars(module).items()
        if isinstance(value, list | collections.deque)
        or (torch.is_tensor(value) and value.is_leaf and not value.is_inference())
    }


def grown(before: dict[str, int], net: Module) -> list[str]:
    return [name for name, value in histories(net).items() if before.get(name, value) != value]


class _Pickler(pickle.Pickler):
    """Gives equal bytes for equal values, which state digests need."""

    def reducer_override(self, value: Any) -> Any:
        if not torch.is_tensor(value):
            return NotImplemented
        return functools.partial(torch.tensor, dtype=value.dtype), (value.tolist(),)


def _pickled(value: Any) -> bytes:
    file = io.BytesIO()
    pickler = _Pickler(file, protocol=4)
    pickler.fast = True  # no memo, which depends on the identity of objects
    pickler.dump(value)
    return file.getvalue()


class ExtraState:
    """What get_extra_state() returns, and the generators that modules have made."""

    GENERATORS = "generators"
    TYPES = (torch.float32, torch.float64, torch.int32, torch.int64, torch.uint8)

    def __init__(self, net: Module, other_names: list[str], of_files: Any) -> None:
        inherited = torch.nn.Module.get_extra_state
        owners = [m for m in net.modules() if type(m).get_extra_state is not inherited]
        names = [name for name in other_names if name.endswith("_extra_state")]
        self.owners = dict(zip(names, owners, strict=True)) if len(names) == len(owners) else {}
        self.own = generators.Own(*net.modules())
        self.own.generators = [g for g in self.own.generators if g not in of_files.generators]
        exported = {name for name, value in self.get() if torch.is_tensor(value)}
        self.unexported = [name for name in other_names if name not in exported]

    def __bool__(self) -> bool:
        return bool(self.owners or self.own)

    def get(self) -> list[tuple[str, Any]]:
        """Returns the parts by name, each as bytes or as a copy of its tensor on the host."""
        parts = [(self.GENERATORS, _pickled(self.own.states()))] if self.own else []
        for name, module in self.owners.items():
            value = module.get_extra_state()
            if torch.is_tensor(value) and value.dtype in self.TYPES:
                parts.append((name, value.detach().cpu().contiguous().clone()))
            else:
                parts.append((name, _pickled(value)))
        return parts

    def put(self, name: str, value: Any) -> None:
        value = value.clone() if torch.is_tensor(value) else pickle.loads(value)
        if name in self.owners:
            self.owners[name].set_extra_state(value)
        else:
            self.own.restore(value)
