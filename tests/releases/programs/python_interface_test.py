"""Holds the Python package to python.txt, which has the names of docs/python_reference.md.

    starling.Run.summary                  a module, class or attribute
    starling.RunError is RuntimeError     a base class
    starling.check(part, *, quiet=...)    every call that fitted this signature still does

To write the list anew:

    ./bazelw run //tests/releases/programs:python_interface_test -- --write
"""

import dis
import inspect
import pathlib
import pkgutil
import re
import sys
import types
import unittest
from inspect import Parameter
from unittest import mock

import starling

# Resolved, so that --write works in the source tree.
LIST = pathlib.Path(__file__).resolve().with_name("python.txt")
# The reference shows these by their use.
OPERATORS = {"__call__", "__getitem__", "__iter__", "__len__"}
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)

# The frameworks' modules need only these base classes to be imported, and Debian has none.
sys.modules["transformers"] = mock.MagicMock(
    Trainer=type("Trainer", (), {"__module__": "transformers"}), TrainerCallback=object
)
sys.modules["transformers.trainer_utils"] = mock.MagicMock()
_STRATEGIES = types.SimpleNamespace(DDPStrategy=object, ParallelStrategy=object)
sys.modules["lightning.pytorch"] = mock.MagicMock(__name__="lightning", strategies=_STRATEGIES)
sys.modules["lightning"] = mock.MagicMock(pytorch=sys.modules["lightning.pytorch"])
sys.modules["lightning.pytorch.overrides.distributed"] = mock.MagicMock()
for _half in "fabric", "pytorch":
    sys.modules[f"lightning.{_half}.strategies"] = _STRATEGIES
sys.modules.setdefault("torch.distributed.device_mesh", mock.MagicMock())  # It needs torch 2.2.


def is_ours(thing):
    return getattr(thing, "__module__", "").split(".")[0] == "starling"


def members(kind):
    """Returns what our code gives a class and its objects."""
    names = set()
    for base in filter(is_ours, kind.__mro__):
        names.update(vars(base), vars(base).get("__annotations__", ()))
        if inspect.isfunction(init := vars(base).get("__init__")):
            names.update(i.argval for i in dis.get_instructions(init) if i.opname == "STORE_ATTR")
    return names


def bases(kind):
    return {base.__name__ for base in kind.__mro__[1:]}


def signature_text(function):
    bare = [
        Parameter(p.name, p.kind, default=p.empty if p.default is p.empty else ...)
        for p in inspect.signature(function).parameters.values()
    ]
    return str(inspect.Signature(bare)).replace("Ellipsis", "...")


def line_of(path, thing):
    has_signature = inspect.isfunction(thing) or inspect.ismethod(thing)
    return path + (signature_text(thing) if has_signature else "")


def documented_members(path, section):
    """Returns the methods and attributes that a class has in its section of the reference."""
    names = set(re.findall(r"^### \w+\.(\w+)", section, re.MULTILINE))
    for table in re.findall(r"^\| attribute \|.*\n((?:\|.*\n)+)", section, re.MULTILINE):
        names.update(re.findall(r"^\| `(\w+)", table, re.MULTILINE))
    return names | ({"__init__"} if f"\n{path}(" in section else set())


def todays_lines():
    reference = (LIST.parents[3] / "docs/python_reference.md").read_text(encoding="utf-8")
    for section in reference.split("\n## ")[1:]:
        path = section.partition("\n")[0]
        thing = pkgutil.resolve_name(path)
        yield line_of(path, thing)
        if not inspect.isclass(thing):
            continue
        for base in thing.__bases__:
            if base is not object and (not is_ours(base) or base.__name__ in starling.__all__):
                yield f"{path} is {base.__name__}"
        for name in (documented_members(path, section) | OPERATORS) & members(thing):
            yield line_of(f"{path}.{name}", getattr(thing, name, None))


def takes_the_calls_of(released, today):
    old, new = released.parameters.values(), today.parameters.values()
    positional = [p for p in old if p.kind in POSITIONAL]
    for was, now in zip(positional, new, strict=False):
        if was.kind is was.POSITIONAL_OR_KEYWORD and (now.name, now.kind) != (was.name, was.kind):
            return False
    if any(p.kind is p.KEYWORD_ONLY and p.name not in today.parameters for p in old):
        return False
    if not {p.kind for p in old if p.kind in VARIADIC} <= {p.kind for p in new}:
        return False
    every = [p for p in old if p.kind not in VARIADIC]
    try:
        for given in every, [p for p in every if p.default is p.empty]:
            keywords = {p.name: 0 for p in given if p.kind is p.KEYWORD_ONLY}
            today.bind(*(0 for p in given if p.kind in POSITIONAL), **keywords)
    except TypeError:
        return False
    return True


def holds(line):
    line, _, base = line.partition(" is ")
    path, _, parameters = line.removesuffix(")").partition("(")
    owner, _, name = path.rpartition(".")
    try:
        if inspect.isclass(kind := pkgutil.resolve_name(owner)) and not hasattr(kind, name):
            return name in members(kind) and line == path
        thing = pkgutil.resolve_name(path)
    except (AttributeError, ImportError):
        return False
    if base:
        return base in bases(thing)
    if line == path:  # A property must not become a method.
        return not (inspect.isclass(kind) and inspect.isfunction(thing))
    released = inspect.signature(eval(f"lambda {parameters}: None"))
    return callable(thing) and takes_the_calls_of(released, inspect.signature(thing))


def promised():
    return LIST.read_text(encoding="utf-8").splitlines()


def broken():
    return [line for line in promised() if not holds(line)]


class PythonInterfaceTest(unittest.TestCase):
    def test_nothing_has_vanished(self):
        self.assertIn("starling.DataParallel", promised())
        self.assertEqual(broken(), [], "released, and now gone or changed")

    def test_a_removal_is_caught(self):
        def without(owner, name):
            self.assertTrue(hasattr(owner, name))
            with mock.patch.object(owner, name), mock.patch.dict(starling._MODULES):
                delattr(owner, name)
                starling._MODULES.pop(name, None)
                lost = list({line.partition("(")[0] for line in broken()})
                setattr(owner, name, None)
            return lost

        self.assertEqual(without(starling, "check"), ["starling.check"])
        self.assertEqual(without(starling.Run, "replay"), ["starling.Run.replay"])
        of_both = ["starling.DataParallel.workers", "starling.Optimizer.workers"]
        self.assertCountEqual(without(starling.Optimizer.__bases__[0], "workers"), of_both)
        with mock.patch.dict(starling.Worker.__annotations__):
            del starling.Worker.__annotations__["lr"]
            self.assertEqual(broken(), ["starling.Worker.lr"])
        with mock.patch.object(starling, "ConfigError", type("ConfigError", (starling.Error,), {})):
            self.assertEqual(broken(), ["starling.ConfigError is ValueError"])
        with mock.patch.object(starling, "load", lambda folder: None):
            self.assertEqual(broken(), ["starling.load(path)"])

    def test_a_signature_may_only_grow(self):
        for fits, function in [
            (True, lambda a, b=1, *, c=1, **more: None),
            (True, lambda a=1, b=1, new=1, c=1, *, newer=1, **more: None),
            (False, lambda a, *, c=1, **more: None),
            (False, lambda a, b=1, **more: None),
            (False, lambda a, b=1, *, c=1: None),
            (False, lambda a, renamed=1, *, c=1, **more: None),
            (False, lambda a, new=1, b=1, *, c=1, **more: None),
            (False, lambda a, *, b=1, c=1, **more: None),
            (False, lambda a, /, b=1, *, c=1, **more: None),
            (False, lambda a, b, *, c=1, **more: None),
            (False, lambda a, b=1, *, c=1, new, **more: None),
        ]:
            with mock.patch.object(starling, "load", function):
                line = "starling.load(a, b=..., *, c=..., **more)"
                self.assertEqual(holds(line), fits, signature_text(function))


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        lines = sorted(set(todays_lines()))
        LIST.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
    else:
        unittest.main(verbosity=2)
