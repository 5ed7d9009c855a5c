"""The rules of structure for python/starling, checked on its source text.

Each function takes a Tree and returns problems, as those of rules.py do.
"""

import ast
import graphlib
import posixpath

ROOT = "python/starling/"
# Its modules and folders from the ground up. Each may import its own files and those before it.
LAYERS = """
    _errors _warnings _engine _moved __init__ _config _installation _torch_internals fetch
    topologies
    _gpu _comm _plugins methods
    _loop/model _loop/plan _loop/lanes _loop/engine _loop/checkpoints _loop/profiling
    _loop/stepping _loop
    _sites _worker_files accelerate fabric hf lightning _experiments results runs _cli __main__
""".split()
INTERNALS = ROOT + "_torch_internals.py"
ADAPTERS = [ROOT + name for name in ("accelerate.py", "fabric.py", "hf.py", "lightning.py")]
# Of Python itself.
NOT_OF_TORCH = {"_getframe"}
# Fields of other libraries' objects that ours have too, and `w.x`, which `-=` changes in place.
OF_OTHERS = {"__reduce_ex__", "no_sync", "optimizer", "require_backward_grad_sync", "state", "x"}
OF_OTHERS |= {"backward", "args", "timeout"}  # of an Accelerator, an exception and a barrier


def _modules(tree):
    files = [path for path in tree.files if path.startswith(ROOT) and path.endswith(".py")]
    return {path: ast.parse("\n".join(tree.lines(path))) for path in files}


def _layer(path):
    folder, name = posixpath.split(path.removeprefix(ROOT).removesuffix(".py"))
    return folder or name


def _imports(path, module, modules):
    """Yields line numbers and files, also of imports inside functions and of those for typing."""
    for node in ast.walk(module):
        names = []
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            package = path.split("/")[1 : -node.level] if node.level else []
            source = ".".join([*package, *filter(None, [node.module])])
            names = [f"{source}.{alias.name}" for alias in node.names]
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith("import_module"):
            names = [one.value for one in node.args if isinstance(one, ast.Constant)]
        for name in names:
            stem = "python/" + name.replace(".", "/")
            files = [stem + ".py", posixpath.dirname(stem) + ".py"]
            if found := next((file for file in files if file in modules), None):
                yield node.lineno, found


def directions(tree):
    modules = _modules(tree)
    if unknown := [path for path in modules if _layer(path) not in LAYERS]:
        return [f"{path}:1: give it a place in LAYERS of python_package.py" for path in unknown]
    problems, graph = [], {}
    for path, module in modules.items():
        for line, imported in _imports(path, module, modules):
            graph.setdefault(path, set()).add(imported)
            if LAYERS.index(_layer(imported)) > LAYERS.index(_layer(path)):
                problems.append(f"{path}:{line}: {_layer(imported)} lies above {_layer(path)}")
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1]
        problems.append(f"{cycle[0]}:1: these import each other: {' <- '.join(cycle)}")
    return problems


def _attributes(module):
    """Yields the accesses to an attribute, each with whether it is one of `self` or its class."""
    for node in ast.walk(module):
        if isinstance(node, ast.Attribute):
            yield node, ast.unparse(node.value) in ("self", "cls", "super()")


def _own_names(modules):
    """Returns the fields and methods of our classes, and the variables of our modules."""
    names = set()
    for module in modules.values():
        names.update(node.attr for node, is_own in _attributes(module) if is_own)
        for scope in [module, *(one for one in ast.walk(module) if isinstance(one, ast.ClassDef))]:
            for node in scope.body:
                if isinstance(node, ast.FunctionDef):
                    names.add(node.name)
                targets = getattr(node, "targets", [getattr(node, "target", None)])
                names.update(one.id for one in targets if isinstance(one, ast.Name))
    return names


def foreign_writes(tree):
    """A module may fill in the records that it defines itself."""
    modules = _modules(tree)
    ours = _own_names(modules) - OF_OTHERS
    return [
        f"{path}:{node.lineno}: {ast.unparse(node)} has another owner; give that a method"
        for path, module in modules.items()
        for node, is_own in _attributes(module)
        if not (is_own or isinstance(node.ctx, ast.Load)) and node.attr in ours
        if node.attr not in _own_names({path: module})
    ]


def private_parts_of_torch(tree):
    modules = _modules(tree)
    internals = modules.pop(INTERNALS, ast.Module([], []))
    allowed = _own_names(modules) - {node.attr for node, _ in _attributes(internals)} | NOT_OF_TORCH
    return [
        f"{path}:{node.lineno}: {node.attr} is private; use it in {INTERNALS}"
        for path, module in modules.items()
        if path not in ADAPTERS
        for node, is_own in _attributes(module)
        if node.attr.startswith("_") and not (is_own or node.attr.startswith("__"))
        if node.attr not in allowed
    ]
