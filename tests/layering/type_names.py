"""Finds types that share a qualified name, which violates C++'s one-definition rule.

The linker keeps one copy of each inline member function, implicit destructors included, so an
object of one type may be destroyed as the other. Optimized builds inline these and hide the fault.
"""

import collections
import re
from collections.abc import Iterator

from tests.layering import rules

# What holds no declarations: raw strings, comments, literals and preprocessor lines.
_NOT_CODE = re.compile(
    r"""R"(\w*)\(.*?\)\1"|//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\[^'\n]*'?|[^'\\\n])'"""
    r"|^[ \t]*\#(?:\\\n|[^\n])*",
    re.DOTALL | re.MULTILINE,
)
_ATTRIBUTE = r"(?:\[\[.*?\]\]|alignas\(.*?\)|[A-Z][A-Z_0-9]+(?:\(.*?\))?(?= (?!final\b)\w))"
# What stands before an opening brace, with its white space normalized.
_NAMESPACE = re.compile(r"(?:\bnamespace(?: ([\w:]+))?|(extern))$")
_TYPE = re.compile(
    rf"\b(?:enum class|enum struct|class|struct|union|enum) (?:{_ATTRIBUTE} )*"
    r"(\w+(?:::\w+)*(?:<[^=]*?>)?)(?: final)?(?: ?:(?!:).*)?$"
)
_MESSAGE = re.compile(r"\b(?:message|enum) (\w+)$")

Definition = tuple[str, int]  # qualified name, line


def _braces(text: str) -> Iterator[tuple[str, str, int]]:
    """Yields each brace, the declaration before it, and its line."""
    code = _NOT_CODE.sub(lambda match: " " + "\n" * match.group().count("\n"), text)
    line = 1
    for head, end in re.findall(r"([^;{}]*)([;{}]|\Z)", code):
        line += head.count("\n")
        if end in ("{", "}"):
            yield end, " ".join(head.split()), line


def cc_types(text: str) -> Iterator[Definition]:
    """Yields the types that are defined directly in a named namespace or the global one."""
    scopes: list[str | None] = []  # None hides what is inside: a type, a function, `namespace {`
    for brace, head, line in _braces(text):
        if brace == "}":
            del scopes[-1:]
        elif namespace := _NAMESPACE.search(head):
            scopes.append("" if namespace.group(2) else namespace.group(1))
        else:
            if None not in scopes and (defined := _TYPE.search(head)):
                yield "::".join(filter(None, [*scopes, defined.group(1)])), line
            scopes.append(None)


def proto_types(text: str) -> Iterator[Definition]:
    """Yields the C++ types that protoc generates: Outer.Inner becomes Outer_Inner."""
    package = re.search(r"^package ([\w.]+);", text, re.MULTILINE)
    prefix = package.group(1).replace(".", "::") + "::" if package else ""
    scopes: list[str | None] = []
    for brace, head, line in _braces(text):
        if brace == "}":
            del scopes[-1:]
            continue
        defined = _MESSAGE.search(head)
        scopes.append(defined.group(1) if defined else None)
        if defined:
            yield prefix + "_".join(filter(None, scopes)), line


def clashes(tree: rules.Tree) -> list[str]:
    """Returns a problem, in the form of rules.py, for each name that several files define."""
    protos = [f for f in tree.files if f.endswith(".proto") and f.split("/")[0] in rules.FOLDERS]
    places: dict[str, dict[str, int]] = collections.defaultdict(dict)
    for path in sorted(tree.sources() + protos):
        types = proto_types if path.endswith(".proto") else cc_types
        for name, line in types("\n".join(tree.lines(path))):
            places[name].setdefault(path, line)
    problems = []
    for name, lines in sorted(places.items()):
        first, *others = [f"{path}:{line}" for path, line in lines.items()]
        if others:
            problems.append(
                f"{first}: {name} is also defined at {', '.join(others)}; rename one, or move it "
                "into an anonymous namespace"
            )
    return problems
