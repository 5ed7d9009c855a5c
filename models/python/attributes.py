"""What a module keeps in Python, beside its parameters and buffers."""

import collections
import enum
import functools
import hashlib
import io
import json
import os
import pickle
import sys
import types
from collections.abc import Callable
from typing import Any

import numpy
import torch
from starling_interpreter import generators, libraries, trust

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


_FROM_PEER = b"\0"  # PeerPickleMarker puts it before a pickle, which never begins so.
_PLAIN = {
    "builtins": "bool bytearray complex dict float frozenset int list range set slice str tuple",
    "collections": "Counter OrderedDict defaultdict deque",
    "datetime": "date datetime time timedelta timezone",
    "decimal": "Decimal",
    "fractions": "Fraction",
    "functools": "partial",
    "numpy": "dtype",
    "numpy._core.multiarray": "scalar",
    "numpy.core.multiarray": "scalar",
    "pathlib": "PosixPath PurePosixPath",
    "pathlib._local": "PosixPath PurePosixPath",
    "torch": "Size device tensor",
    "types": "SimpleNamespace",
}


def _peer_refusal(what: str, name: str) -> Exception:
    # On a cluster, nobody prints the error of a worker that has not yet joined.
    sys.stderr.write(
        f"a peer's {what} holds {name}, which is no tensor, plain value or class of the "
        "model's own files; if all peers may run code here, set STARLING_TRUST_PEERS=1\n"
    )
    sys.stderr.flush()
    return pickle.UnpicklingError(f"a peer's {what} is refused")


class _DataUnpickler(pickle.Unpickler):
    """Makes only tensors, arrays, plain values, and objects of the user's classes.

    Those are the classes of `packages`, and of all files that belong to no library.
    """

    def __init__(
        self, data: bytes, packages: set[str], refusal: Callable[[str], Exception]
    ) -> None:
        super().__init__(io.BytesIO(data))
        self._packages = packages
        self._refusal = refusal

    def _is_users(self, kind: type) -> bool:
        if kind.__module__.partition(".")[0] in self._packages:
            return True
        file = getattr(sys.modules.get(kind.__module__), "__dict__", {}).get("__file__") or ""
        return file.endswith(".py") and not libraries.include(file)

    def _attribute(self, owner: Any, name: str) -> Any:
        if isinstance(owner, enum.EnumMeta):
            return owner[name]
        if name != "tensor":
            raise self._refusal(name)
        return torch.tensor

    def find_class(self, module: str, name: str) -> Any:
        # Stand-ins, because the real ones reach any attribute or memory.
        match module.replace("._core.", ".core."), name:
            case "builtins", "getattr":
                return lambda owner, name: self._attribute(owner, name)
            case ("torch._C", "_VariableFunctionsClass") | ("numpy", "ndarray"):
                return None
            case "numpy.core.multiarray", "_reconstruct":
                return lambda *_: numpy.empty(0)
        if name in _PLAIN.get(module, "").split():
            return super().find_class(module, name)
        found: Any = sys.modules.get(module)
        for word in name.split("."):
            found = getattr(found, "__dict__", {}).get(word)
        if isinstance(found, torch.dtype) or (isinstance(found, type) and self._is_users(found)):
            return found
        raise self._refusal(f"{module}.{name}")


class Counters:
    """The numbers among the modules' attributes that `forward` changes, such as `self.steps`."""

    def __init__(self, net: Module, names: list[str]) -> None:
        self._places: dict[str, tuple[dict[str, Any], str]] = {}
        for name in names:
            path, _, attribute = name.rpartition(".")
            self._places[name] = vars(net.get_submodule(path)), attribute

    def get(self) -> bytes:
        values = {name: of_module.get(key) for name, (of_module, key) in self._places.items()}
        return json.dumps({n: v for n, v in values.items() if type(v) in (int, float)}).encode()

    def put(self, data: bytes) -> None:
        values = json.loads(data.removeprefix(_FROM_PEER))
        for name, (of_module, key) in self._places.items():
            if name in values:
                of_module[key] = values[name]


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
        # A second gradient puts back what the last get() but one has returned.
        self._recent: collections.deque[set[bytes]] = collections.deque(maxlen=2)
        exported = {name for name, value in self.get() if torch.is_tensor(value)}
        self.unexported = [name for name in other_names if name not in exported]

    def __bool__(self) -> bool:
        return bool(self.owners or self.own)

    def get(self) -> list[tuple[str, Any]]:
        """Returns the parts by name, each as bytes or as a copy of its tensor on the host."""
        parts: list[tuple[str, Any]] = []
        if self.own:
            parts.append((self.GENERATORS, _pickled(self.own.states())))
        for name, module in self.owners.items():
            value = module.get_extra_state()
            if torch.is_tensor(value) and value.dtype in self.TYPES:
                parts.append((name, value.detach().cpu().contiguous().clone()))
            else:
                parts.append((name, _pickled(value)))
        self._recent.append({hashlib.sha256(v).digest() for _, v in parts if type(v) is bytes})
        return parts

    def put(self, name: str, value: Any) -> None:
        value = value.clone() if torch.is_tensor(value) else self._unpickled(name, value)
        if name in self.owners:
            self.owners[name].set_extra_state(value)
        else:
            self.own.restore(value)

    def _unpickled(self, name: str, data: bytes) -> Any:
        is_peers, data = data.startswith(_FROM_PEER), data.removeprefix(_FROM_PEER)
        is_trusted = os.environ.get("STARLING_TRUST_PEERS") == "1" if is_peers else trust.is_given()
        if is_trusted or hashlib.sha256(data).digest() in self._recent[0]:
            return pickle.loads(data)
        # Other base classes do not count, since one of a library would admit all its classes.
        kinds = [type(owner) for owner in self.owners.values()]
        code = [*kinds, *(kind.get_extra_state for kind in kinds)]
        packages = {one.__module__.partition(".")[0] for one in code}
        packages -= {"torch", *sys.stdlib_module_names}
        refusal = functools.partial(_peer_refusal if is_peers else trust.refusal, name)
        return _DataUnpickler(data, packages, refusal).load()
