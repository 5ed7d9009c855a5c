"""Static analysis of which names a function reads, and which it only writes, as with a log."""

import ast
import functools
import inspect
import textwrap
from collections.abc import Iterator
from types import CodeType

_APPENDS = ("append", "appendleft", "extend", "add", "update", "clear")
_LIBRARIES = ("math", "np", "numpy", "torch")


def _mentioned(code: CodeType) -> Iterator[str]:
    yield from code.co_names + code.co_freevars
    for constant in code.co_consts:
        if isinstance(constant, str):  # for getattr
            yield constant
        elif isinstance(constant, CodeType):
            yield from _mentioned(constant)


def _receiver_of(node: ast.AST, names: tuple[str, ...]) -> ast.AST | None:
    """Returns the object whose method `node` calls, if that has one of `names`."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
        return node.func.value if node.func.attr in names else None
    return None


def _write_target(node: ast.AST) -> ast.AST | None:
    """Returns the `log` of `log.append(x)`, `log[i] += x` and `log[i].append(x)`."""
    target: ast.AST | None = None
    if isinstance(node, ast.Expr):
        target = _receiver_of(node.value, _APPENDS)
    elif isinstance(getattr(node, "ctx", None), ast.Store):
        target = node
    while target is not None:
        if isinstance(target, ast.Subscript):
            target = target.value
        elif (owner := _receiver_of(target, ("setdefault",))) is not None:
            target = owner
        else:
            break
    return target


@functools.lru_cache(maxsize=1024)
def names_in(code: CodeType) -> tuple[frozenset[str], frozenset[str]]:
    """Returns the names that are read, and the others. Without the source all count as read."""
    mentioned = frozenset(_mentioned(code))
    try:
        nodes = list(ast.walk(ast.parse(textwrap.dedent(inspect.getsource(code)))))
    except Exception:  # The source is missing, has been edited, or is a part of a statement.
        return mentioned, frozenset()
    targets = {id(_write_target(node)) for node in nodes}
    read: set[str] = set()
    written: set[str] = set()
    for node in nodes:
        if isinstance(node, ast.Name | ast.Attribute):
            name = node.id if isinstance(node, ast.Name) else node.attr
            # `torch.log` reads no attribute `log` of the method.
            is_foreign = getattr(getattr(node, "value", None), "id", None) in _LIBRARIES
            if is_foreign or id(node) in targets:
                written.add(name)
            else:
                read.add(name)
    only_written = frozenset(written - read)
    return mentioned - only_written, only_written
