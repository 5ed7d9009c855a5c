"""Imports the user's files, and describes their exceptions, for interpreter.cc.

interpreter.cc executes this text in a dict of its own, so tracebacks call it "<string>".
"""

import contextlib
import gc
import importlib
import importlib.machinery
import importlib.util
import os
import sys
from collections.abc import Callable, Iterator
from types import ModuleType, TracebackType
from typing import Any

Files = list[tuple[str, str]]  # names and texts

# interpreter.cc has put these into the dict.
is_guest: bool = globals()["is_guest"]  # whether the process is the user's own
passed_over: str = globals()["passed_over"]  # why earlier Pythons in PATH do not fit
offered: list[tuple[str, Files, str]] = globals()["offered"]  # package, files, extension module
own_files: Files = globals()["own_files"]
take_turn: Callable[[], None] = globals()["take_turn"]
end_turn: Callable[[], None] = globals()["end_turn"]
claim: Callable[[], None] = globals()["claim"]
add_loaded_module: Callable[[bytes, bytes, bytes], None] = globals()["add_loaded_module"]

folders: list[str] = []  # of the files that Evaluate was given, or of their packages


@contextlib.contextmanager
def turn() -> Iterator[None]:
    take_turn()
    try:
        yield
    finally:
        end_turn()


class EngineError(RuntimeError):
    """An error of the engine on its way through the user's code. `status` is a capsule."""


def place(path: str) -> str | None:
    """Returns the path of a user's source file relative to its folder; None for other files."""
    if libraries.include(path):
        return None
    package = getattr(sys.modules.get("starling"), "__path__", ())
    if path.startswith(tuple(f + os.sep for f in package)):
        return None
    # A guest may be given classes of any file, or of a notebook's cell.
    other = os.path.basename(path) if is_guest and path != "<string>" else None
    return next((path[len(f) + 1 :] for f in folders if path.startswith(f + os.sep)), other)


def line_of(trace: TracebackType | None) -> str:
    """Returns the innermost line of the user's own code, as "net.py:12: ", or ""."""
    where = ""
    while trace is not None:
        path = trace.tb_frame.f_code.co_filename
        if path.startswith("<expression> "):
            where = path[len("<expression> ") :] + ": "
        elif place(path):
            where = f"{place(path)}:{trace.tb_lineno}: "
        trace = trace.tb_next
    return where


def describe(error: BaseException, trace: TracebackType | None) -> str:
    """Returns one line about an exception, with its place."""
    where, text = line_of(trace), str(error)
    code = vars(error).get("blamed_code")  # of a function that has returned something wrong
    if code and place(code.co_filename):
        where = f"{place(code.co_filename)}:{code.co_firstlineno}: "
    if isinstance(error, SyntaxError):
        path = error.filename or ""
        where = f"{place(path) or path.replace('<expression> ', '')}:{error.lineno}: "
        text = error.msg
    if isinstance(error, ModuleNotFoundError):
        text += f" for {sys.executable}"
        if passed_over:
            text += f", which is used because {passed_over}"
    text = " ".join(text.split())
    if len(text) > 500:
        text = text[:500] + " ..."
    return f"{where}{type(error).__name__}: {text}" if text else where + type(error).__name__


def users_modules() -> dict[str, ModuleType]:
    # Not getattr, with which lazy modules import what they stand for.
    return {
        name: module
        for name, module in list(sys.modules.items())
        if place(getattr(module, "__dict__", {}).get("__file__") or "")
    }


class Imports:
    """Keeps the user's modules once for each seed, if importing them draws random numbers."""

    seed: int | None = None
    drew = False
    running = 0  # imports that have begun and not ended
    parked: dict[int | None, dict[str, ModuleType]] = {}
    current: dict[str, ModuleType] = {}

    def switch_to(self, seed: int) -> None:
        if self.drew and seed != self.seed:
            self.parked[self.seed] = {name: sys.modules.pop(name) for name in users_modules()}
            self.current = self.parked.pop(seed, {})
            sys.modules.update(self.current)
        self.seed = seed


imports = Imports()


def comes_from_elsewhere(package: str, root: str) -> bool:
    """Returns whether a package of the user's was loaded from another folder than `root`."""
    known = getattr(sys.modules.get(package), "__file__", None)
    if not known or not place(known):
        return False
    return os.path.realpath(os.path.dirname(known)) != os.path.join(root, package)


def run_file(path: str, root: str, name: str, seed: int) -> ModuleType:
    """Runs the user's file as the module `name`, unless that has been done."""
    imports.switch_to(seed)
    known = getattr(sys.modules.get(name), "__file__", None)
    is_other_file = known and place(known) and os.path.realpath(known) != path
    if is_other_file or ("." in name and comes_from_elsewhere(name.partition(".")[0], root)):
        # Another version of the same program, such as the copy that a run has kept.
        for other in users_modules():
            del sys.modules[other]
    module = sys.modules.get(name)
    # Python lists a module as soon as some thread begins to run its file.
    if module is not None and not imports.running:
        return module
    with turn():
        return sys.modules.get(name) or import_seeded(root, name, seed)


def import_seeded(folder: str, name: str, seed: int) -> ModuleType:
    """Imports a module of the user's. The caller has the turn."""
    sys.path[:] = [folder, *(other for other in sys.path if other != folder)]
    imports.running += 1
    try:
        # The file's random numbers must not depend on who needs it first.
        with generators.forked(seed):
            before = generators.position()
            module = importlib.import_module(name)
            imports.drew = imports.drew or generators.position() != before
        imports.current = users_modules()
        return module
    finally:
        imports.running -= 1


def import_as_guest(path: str) -> ModuleType:
    """Returns the module of the user's file, which may be the running script."""
    name = os.path.basename(path)
    for module in list(sys.modules.values()):
        file = getattr(module, "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.endswith(name) and os.path.realpath(file) == path:
            return module
    location = packages.locate(path)
    added = [] if location.fallback in sys.path else [location.fallback]
    sys.path[:] = [location.root, *sys.path, *added]
    try:
        return importlib.import_module(location.name)
    finally:
        for folder in location.root, *added:
            sys.path.remove(folder)


def import_as_host(path: str, seed: int) -> ModuleType:
    name, root, fallback = packages.locate(path)
    if root not in folders:
        folders.append(root)
        sys.path.insert(0, root)
    if fallback not in sys.path:
        sys.path.append(fallback)
    return run_file(path, root, name, seed)


def evaluate(path: str, expression: str, seed: int) -> Any:
    if not path.endswith(".py"):
        raise ImportError(f"{path} must have a name that ends in .py")
    if is_guest and os.path.dirname(path) not in folders:
        folders.append(os.path.dirname(path))
    module = import_as_guest(path) if is_guest else import_as_host(path, seed)
    name = module.__name__
    found = getattr(module, "__file__", None) or "a built-in one"
    if os.path.realpath(found) != path:
        raise ImportError(
            f"{path} needs another name, because Python has a module {name} already ({found})"
        )
    return eval(compile(expression, "<expression> " + expression, "eval"), module.__dict__)


class Embedded:
    """Finds and loads the Python files that are part of the program."""

    # By the names of modules.
    texts: dict[str, str] = {}
    packages: set[str] = set()
    extensions: set[str] = set()

    def find_spec(
        self, name: str, path: object = None, target: object = None
    ) -> importlib.machinery.ModuleSpec | None:
        if name in self.extensions:
            return importlib.machinery.BuiltinImporter.find_spec(name)
        if name in self.texts:
            loader: Any = self  # Deriving from importlib.abc.Loader would import much more.
            return importlib.util.spec_from_loader(name, loader, is_package=name in self.packages)
        return None

    def create_module(self, spec: importlib.machinery.ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__
        # Modules that look for files beside themselves find none there.
        file = name.replace(".", "/") + ("/__init__.py" if name in self.packages else ".py")
        module.__file__ = "/<embedded>/" + file
        exec(compile(self.texts[name], f"<{name}>", "exec"), vars(module))


def embed(package: str, files: Files) -> None:
    for file, text in [("__init__.py", ""), *files]:
        name = f"{package}/{file}".removesuffix(".py").replace("/", ".")
        if name.endswith(".__init__"):
            Embedded.packages.add(name := name.removesuffix(".__init__"))
        Embedded.texts[name] = text


def import_embedded(package: str, files: Files, name: str) -> ModuleType:
    embed(package, files)
    return importlib.import_module(f"{package}.{name}")


if not is_guest:
    # Children must be forked: only then are the signals that a run blocks unblocked for them.
    import subprocess

    vars(subprocess).update(_USE_VFORK=False, _USE_POSIX_SPAWN=False)
    sys.dont_write_bytecode = True  # The user's folder stays as it is.
    for stream in sys.stdout, sys.stderr:  # The program ends without flushing them.
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(line_buffering=True)

sys.meta_path.insert(0, Embedded())
libraries = import_embedded("starling_interpreter", own_files, "libraries")
packages = import_embedded("starling_interpreter", own_files, "packages")
recording = import_embedded("starling_interpreter", own_files, "recording")

# What torch's import makes stays for good, so the garbage collector need not ever look at it.
freezes = not is_guest and "torch" not in sys.modules
if freezes:
    gc.disable()

import torch  # noqa: E402 (after the settings above)

if freezes:
    gc.freeze()
    gc.enable()

for package, files, extension in offered:
    embed(package, files)
    Embedded.extensions.add(extension)
generators = import_embedded("starling_interpreter", own_files, "generators")
begin, position_of_others = generators.begin, generators.position_of_others
begin_torch, begin_others = generators.begin_torch, generators.begin_others


def in_fork(stream: int, body: Callable[[], None]) -> None:
    with generators.forked(stream, gpus=False):
        body()


def generators_of_files() -> Any:
    return generators.Own(
        *(
            value
            for _, module in sorted(imports.current.items())
            for name, value in vars(module).items()
            if not name.startswith("__") and is_users(value)
        )
    )


def is_users(value: Any) -> bool:
    """Returns false for the classes and functions that a file has imported from libraries."""
    if not isinstance(value, (type, type(is_users))):
        return True
    return bool(place(getattr(sys.modules.get(value.__module__), "__file__", None) or ""))


def announce_draws() -> None:
    generators.announce_draws(claim, imports.current.values())


def in_turn(fork_rng: Callable[..., Any]) -> Callable[..., Any]:
    @contextlib.contextmanager
    def forked(*arguments: Any, **options: Any) -> Iterator[None]:
        with turn(), fork_rng(*arguments, **options):
            yield

    return forked


if not is_guest:
    torch.random.fork_rng = in_turn(torch.random.fork_rng)
    generators.seed_unseeded()
    recording.Recorder(folders, add_loaded_module).install()
