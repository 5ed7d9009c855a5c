"""The rules of structure and style for python/starling, checked on its source text.

Each function takes a Tree and returns problems, as those of rules.py do.
"""

import ast
import graphlib
import posixpath
import re

ROOT = "python/starling/"
# The units of each level, from the ground up. A unit is a folder, with the public modules after it.
# It may import its own files and lower levels, and never a neighbour on its level.
LEVELS = [
    ["_base _engine"],
    ["_comm", "_model", "_plugins", "_stored"],
    ["_method", "_experiments methods results runs topologies"],
    ["_auto", "_checkpoints", "_ddp", "_profiling", "_stepping"],
    ["_loop"],
    ["_frameworks accelerate fabric hf lightning", "_cli fetch __main__", "__init__"],
]
UNIT_OF = {part: unit.split()[0] for units in LEVELS for unit in units for part in unit.split()}
LEVEL_OF = {unit.split()[0]: level for level, units in enumerate(LEVELS, 1) for unit in units}
INTERNALS = ROOT + "_base/_torch_internals.py"
ADAPTERS = "_frameworks"
# The only subclasses that these classes may have.
SUBCLASSES = {"Trainings": [], "Training": ["JointTraining"], "JointTraining": []}
LOOP = ROOT + "_loop/"
# The level above the loop reaches a training only through these modules.
LOOP_INTERFACE = [
    "_data_parallel.py",
    "_handle.py",
    "_optimizer.py",
    "_outer_state_handle.py",
    "_prediction.py",
    "_site_handle.py",
    "_training_mixin.py",
]
HANDLES = {"OuterStateHandle", "SiteHandle", "TrainingHandle"}
MOST_MEMBERS_OF_HANDLE = 22
# These private names are Python's own.
NOT_OF_TORCH = {"_getframe", "_make", "_replace"}
# These words in strings name a folder, a class in old pickles, and the ends of a method, a column
# and a file.
NOT_ATTRIBUTES = {"_adam", "_native", "_BeforeForward", "_high", "_over_steps"}
# The attributes that Starling adds to other objects begin with this.
OUR_PREFIX = "_starling"
# Fields of other libraries' objects that ours have too, and `w.x`, which `-=` changes in place.
OF_OTHERS = {"__reduce_ex__", "no_sync", "optimizer", "require_backward_grad_sync", "state", "x"}
OF_OTHERS |= {"backward", "args", "timeout"}  # of an Accelerator, an exception and a barrier
OF_OTHERS |= {"epoch", "run", "should_stop", "training_step"}  # of the frameworks' trainers
OF_OTHERS |= {"save_checkpoint"}  # of Lightning's Trainer
OF_OTHERS |= {"on_evaluate"}  # of the Hugging Face Trainer's callbacks
OF_OTHERS |= {"log"}  # of an Accelerator
OF_OTHERS |= {"param_groups", "__getattr__", "owner"}  # of an optimizer, a module and a C array
EMPTY_ITERABLES = {"()", "[]", "{}", "''", "set()", "range(0)"}
ITERATION_WRAPPERS = {"enumerate", "list", "reversed", "sorted"}


def _modules(tree):
    files = [path for path in tree.files if path.startswith(ROOT) and path.endswith(".py")]
    return {path: ast.parse("\n".join(tree.lines(path))) for path in files}


def _unit(path):
    return UNIT_OF.get(path.removeprefix(ROOT).removesuffix(".py").split("/")[0])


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
            files = [stem + ".py", stem + "/__init__.py", posixpath.dirname(stem) + ".py"]
            if found := next((file for file in files if file in modules), None):
                yield node.lineno, found


def directions(tree):
    """Imports stay inside a unit or lead to a lower level, and form no cycle."""
    modules = _modules(tree)
    if unknown := [path for path in modules if not _unit(path)]:
        return [f"{path}:1: give it a place in LEVELS of python_package.py" for path in unknown]
    problems, graph = [], {}
    for path, module in modules.items():
        unit = _unit(path)
        for line, imported in _imports(path, module, modules):
            graph.setdefault(path, set()).add(imported)
            other = _unit(imported)
            if other != unit and LEVEL_OF[other] >= LEVEL_OF[unit]:
                place = "above" if LEVEL_OF[other] > LEVEL_OF[unit] else "beside"
                problems.append(f"{path}:{line}: {other} lies {place} {unit}")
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


def _is_private(name):
    return name.startswith("_") and not name.startswith("__")


def _is_dict_of_other(node):
    """Whether it is vars(x) or x.__dict__ of another object than `self`."""
    text = ast.unparse(node)
    is_dict = isinstance(node, ast.Call) and ast.unparse(node.func) == "vars"
    return (is_dict or text.endswith(".__dict__")) and text not in ("vars(self)", "self.__dict__")


def _indirect_writes(module):
    """Yields the lines and names of writes through setattr() or an object's dict."""
    for node in ast.walk(module):
        keys = []
        if isinstance(node, ast.Subscript) and not isinstance(node.ctx, ast.Load):
            if _is_dict_of_other(node.value):
                keys = [node.slice]
        elif isinstance(node, ast.Call) and ast.unparse(node.func) == "setattr":
            keys = node.args[1:2]
        elif isinstance(node, ast.Call) and getattr(node.func, "attr", None) == "update":
            if _is_dict_of_other(node.func.value):
                keys = [ast.Constant(keyword.arg) for keyword in node.keywords if keyword.arg]
                keys += [key for one in node.args for key in getattr(one, "keys", ())]
        for key in keys:
            if isinstance(key, ast.Constant):
                yield node.lineno, key.value


def _words_in_strings(module):
    """Yields the lines and words of the strings without spaces, which are names or patterns."""
    # In an f-string, a literal part may be only the end of a name.
    formatted = [node for node in ast.walk(module) if isinstance(node, ast.JoinedStr)]
    skipped = {part for node in formatted for part in node.values[1:]}
    for node in ast.walk(module):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "TypeVar":
            skipped.add(node.args[0])
    for node in ast.walk(module):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            if " " not in node.value and node not in skipped:
                for word in re.findall(r"\b_?[a-zA-Z]\w*", node.value):
                    yield node.lineno, word


def _foreign_names(module):
    """Yields the lines and names of what may be attributes of other objects than `self`."""
    for node, is_own in _attributes(module):
        if not is_own:
            yield node.lineno, node.attr
    yield from _indirect_writes(module)
    yield from _words_in_strings(module)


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


def _module_and_class_names(modules):
    names = set(UNIT_OF)
    for path, module in modules.items():
        names.update(path.removesuffix(".py").split("/"))
        names.update(node.name for node in ast.walk(module) if isinstance(node, ast.ClassDef))
    return names


def _writes(module):
    """Yields the lines and names of writes to attributes of other objects than `self`."""
    for node, is_own in _attributes(module):
        if not (is_own or isinstance(node.ctx, ast.Load)):
            yield node.lineno, node.attr
    yield from _indirect_writes(module)


def foreign_writes(tree):
    """A field is written only in the module that defines it."""
    modules = _modules(tree)
    ours = _own_names(modules) - OF_OTHERS
    problems = []
    for path, module in modules.items():
        foreign = ours - _own_names({path: module})
        for line, name in _writes(module):
            if name in foreign:
                problems.append(f"{path}:{line}: {name} has another owner; give that a method")
    return problems


def private_parts_of_torch(tree):
    """Only INTERNALS and the adapters use private names that the package does not define."""
    modules = _modules(tree)
    allowed_in_strings = _module_and_class_names(modules) | NOT_ATTRIBUTES
    internals = modules.pop(INTERNALS, ast.Module([], []))
    of_torch = {node.attr for node, _ in _attributes(internals)}
    of_torch.update(name for _, name in _indirect_writes(internals))
    allowed = (_own_names(modules) - of_torch) | NOT_OF_TORCH
    problems = []
    for path, module in modules.items():
        if _unit(path) == ADAPTERS:
            continue
        exempt = {
            (line, word) for line, word in _words_in_strings(module) if word in allowed_in_strings
        }
        for line, name in sorted(set(_foreign_names(module)) - exempt):
            if _is_private(name) and name not in allowed and not name.startswith(OUR_PREFIX):
                problems.append(f"{path}:{line}: {name} is private; use it in {INTERNALS}")
    return problems


def reaches_past_the_handle(tree):
    """Every path from the loop's interface to its inner objects begins with a private attribute."""
    modules = _modules(tree)
    interface = {
        path: one for path, one in modules.items() if path.removeprefix(LOOP) in LOOP_INTERFACE
    }
    private = {name for name in _own_names(interface) if _is_private(name)}
    remedy = f"use or extend {LOOP}_handle.py"
    problems = []
    for path, module in modules.items():
        if LEVEL_OF[_unit(path)] <= LEVEL_OF["_loop"]:
            continue
        for line, imported in _imports(path, module, modules):
            if imported.startswith(LOOP) and imported not in interface:
                problems.append(f"{path}:{line}: {imported} is internal to the loop; {remedy}")
        for line, name in _foreign_names(module):
            if name in private:
                problems.append(f"{path}:{line}: {name} is internal to the loop; {remedy}")
    return problems


def grown_handles(tree):
    """A new need of an adapter usually fits behind a member that exists."""
    problems = []
    for path, node in _nodes(tree, ast.ClassDef):
        methods = [one.name for one in node.body if isinstance(one, ast.FunctionDef)]
        count = sum(not name.startswith("_") for name in methods)
        if node.name in HANDLES and count > MOST_MEMBERS_OF_HANDLE:
            problems.append(f"{path}: {node.name} has {count} public members; merge or remove some")
    return problems


def _nodes(tree, kind):
    """Yields each node of this kind in the package, after the path of its file."""
    for path, module in _modules(tree).items():
        for node in ast.walk(module):
            if isinstance(node, kind):
                yield path, node


def subclasses(tree):
    """A new situation of a training is a member or an argument, and never a subclass."""
    problems = []
    for path, node in _nodes(tree, ast.ClassDef):
        for base in node.bases:
            name = ast.unparse(base).rpartition(".")[2]
            if name in SUBCLASSES and node.name not in SUBCLASSES[name]:
                remedy = f"give {name} a member or an argument instead"
                problems.append(f"{path}:{node.lineno}: {node.name} is a subclass; {remedy}")
    return problems


def missing_docstrings(tree):
    """Every module and class says what it is, private and nested classes included."""
    problems = []
    for path, node in _nodes(tree, (ast.Module, ast.ClassDef)):
        if not ast.get_docstring(node):
            line = getattr(node, "lineno", 1)
            name = getattr(node, "name", "the module")
            problems.append(f"{path}:{line}: {name} needs a docstring that says what it is")
    return problems


def _references(expression, context):
    """Returns the text of the variables, attributes and items that it loads or stores."""
    return {
        ast.unparse(node)
        for node in ast.walk(expression)
        if isinstance(node, (ast.Name, ast.Attribute, ast.Subscript))
        and isinstance(node.ctx, context)
    }


def joined_assignments(tree):
    """`a, b = x, y` is allowed only if the right side reads a target, as a swap does."""
    problems = []
    for path, node in _nodes(tree, ast.Assign):
        if not isinstance(node.value, ast.Tuple):
            continue
        reads = _references(node.value, ast.Load)
        for target in node.targets:
            if isinstance(target, ast.Tuple) and reads.isdisjoint(_references(target, ast.Store)):
                problems.append(f"{path}:{node.lineno}: write one assignment per statement")
    return problems


def conditions_hidden_in_loops(tree):
    """`for x in xs if wanted else ()` is written as an `if` around the loop."""
    problems = []
    for path, node in _nodes(tree, ast.For):
        iterable = node.iter
        while isinstance(iterable, ast.Call) and ast.unparse(iterable.func) in ITERATION_WRAPPERS:
            iterable = next(iter(iterable.args), None)
        if isinstance(iterable, ast.IfExp):
            if EMPTY_ITERABLES & {ast.unparse(iterable.body), ast.unparse(iterable.orelse)}:
                problems.append(f"{path}:{node.lineno}: put the loop inside an if statement")
    return problems
