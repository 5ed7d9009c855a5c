"""Holds the Python package to each release's python.txt.

    starling.Run.summary                  a module, class or attribute
    starling.RunError is RuntimeError     a base class
    starling.check(part, *, quiet=...)    every call that fitted this signature still does

With --print it writes such lines for the package on the path, as make_probe.py needs them.
"""

import ast
import dis
import inspect
import pathlib
import pkgutil
import sys
import types
import unittest
from inspect import Parameter
from unittest import mock

import starling

LISTS = sorted(pathlib.Path(__file__).parent.glob("*/python.txt"))
# Python or a notebook calls these for the user.
SPECIAL = "__init__ __call__ __getitem__ __iter__ __len__ _repr_html_ _repr_svg_".split()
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
    return {name for name in names if not name.startswith("_") or name in SPECIAL}


def bases(kind):
    return {base.__name__ for base in kind.__mro__[1:]}


def signature_text(function):
    bare = [
        Parameter(p.name, p.kind, default=p.empty if p.default is p.empty else ...)
        for p in inspect.signature(function).parameters.values()
    ]
    return str(inspect.Signature(bare)).replace("Ellipsis", "...")


def describe(path, thing):
    has_signature = inspect.isfunction(thing) or inspect.ismethod(thing)
    yield path + (signature_text(thing) if has_signature else "")
    if inspect.isclass(thing) and is_ours(thing):
        for base in thing.__bases__:
            if is_ours(base) and base.__name__ not in starling.__all__:
                continue
            if base is not object:
                yield f"{path} is {base.__name__}"
        for name in members(thing):
            yield from describe(f"{path}.{name}", getattr(thing, name, None))


def own_names(module):
    """Yields what a module defines, or imports as its own with `import NAME as NAME`."""
    for node in ast.parse(inspect.getsource(module)).body:
        if isinstance(node, ast.ClassDef | ast.FunctionDef):
            yield node.name
        elif isinstance(node, ast.ImportFrom):
            yield from (alias.name for alias in node.names if alias.asname == alias.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            yield from (target.id for target in targets if isinstance(target, ast.Name))


def todays_lines():
    exported = [getattr(starling, name) for name in starling.__all__]
    for name, thing in zip(starling.__all__, exported, strict=True):
        yield from describe(f"starling.{name}", thing)
    for found in pkgutil.iter_modules(starling.__path__, "starling."):
        if "._" in found.name:
            continue
        yield found.name
        module = pkgutil.resolve_name(found.name)
        for name in own_names(module):
            if name.startswith("_"):
                continue
            path, thing = f"{found.name}.{name}", getattr(module, name)
            yield from [path] if thing in exported else describe(path, thing)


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
    return [line for file in LISTS for line in file.read_text(encoding="utf-8").splitlines()]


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
    if sys.argv[1:] == ["--print"]:
        sys.modules["starling._engine"] = mock.MagicMock()  # A release's sources lack it.
        print(*sorted(set(todays_lines())), sep="\n")
    else:
        unittest.main(verbosity=2)
