"""Generates the Python reference from the package's docstrings.

It reads the sources without importing them, so it needs neither torch nor the engine.
"""

import ast
import itertools
import re
import textwrap
from pathlib import Path

from tools.manual.fields import prose
from tools.manual.pages import ManualError

PACKAGE = "python/starling"
MIXIN = "TrainingMixin"  # the base of Optimizer and DataParallel
SECTION = re.compile(r"^(Args|Attributes|Raises|Returns|Yields):\n((?:    .*\n?)+)", re.MULTILINE)


def markdown(docstring: str) -> str:
    """Turns the sections of a Google-style docstring into tables and sentences."""

    def section(found: re.Match[str]) -> str:
        title, body = found[1], textwrap.dedent(found[2])
        rows = re.findall(r"^(\S[^:\n]*): (.*(?:\n .*)*)", body, re.MULTILINE)
        if title in ("Returns", "Yields") or not rows:
            return f"**{title}:** {prose(body)}\n"
        head = {"Args": "argument", "Attributes": "attribute", "Raises": "raises"}[title]
        cells = "".join(f"| `{name}` | {prose(text)} |\n" for name, text in rows)
        return f"| {head} | |\n|---|---|\n{cells}"

    return SECTION.sub(section, docstring + "\n")


def signature(name: str, function: ast.FunctionDef) -> str:
    arguments = re.sub(r"^(self|cls)(, |$)", "", ast.unparse(function.args))
    returns = ast.unparse(function.returns).strip("'") if function.returns else "None"
    text = f"{name}({arguments})" + ("" if returns == "None" else f" -> {returns}")
    # Lines break only between arguments.
    text = re.sub(r"(?<!,) ", "\0", text)
    wrapped = textwrap.fill(text, 88, subsequent_indent="    ", break_long_words=False)
    return "```python\n" + wrapped.replace("\0", " ") + "\n```\n"


def methods(node: ast.ClassDef, module: ast.Module) -> dict[str, ast.FunctionDef]:
    """Returns the methods of a class, of its private bases in the module, and of the mixin."""
    found = {}
    bases = [ast.unparse(base) for base in node.bases]
    for other in module.body:
        if isinstance(other, ast.ClassDef) and other.name in bases:
            found.update(methods(other, module) if other.name.startswith(("_", MIXIN)) else {})
    for member in node.body:
        # A setter has the name of its property, and no docstring.
        if isinstance(member, ast.FunctionDef) and (
            member.name == "__init__" or ast.get_docstring(member)
        ):
            found[member.name] = member
    return found


def attributes(node: ast.ClassDef) -> str:
    """Returns a table of the attributes that a docstring follows."""
    rows = [
        f"| `{ast.unparse(field).replace('|', 'or')}` | {prose(str(text.value.value))} |\n"
        for field, text in itertools.pairwise(node.body)
        if isinstance(field, ast.AnnAssign)
        and isinstance(text, ast.Expr)
        and isinstance(text.value, ast.Constant)
    ]
    return "| attribute | |\n|---|---|\n" + "".join(rows) if rows else ""


def entry(name: str, node: ast.FunctionDef | ast.ClassDef, module: ast.Module) -> str:
    docstring = ast.get_docstring(node)
    if not docstring:
        raise ManualError(f"{name} has no docstring")
    if isinstance(node, ast.FunctionDef):
        return f"## {name}\n\n{signature(name, node)}\n{markdown(docstring)}"
    members = methods(node, module)
    parts = [f"## {name}\n"]
    if constructor := members.get("__init__"):
        parts.append(signature(name, constructor))
        docstring += "\n\n" + (ast.get_docstring(constructor) or "")
    parts += [markdown(docstring), attributes(node)]
    for member, function in members.items():
        if member.startswith("_"):
            continue
        parts.append(f"### {node.name}.{member}\n")
        if not any("property" in ast.unparse(one) for one in function.decorator_list):
            parts.append(signature(member, function))
        parts.append(markdown(ast.get_docstring(function) or ""))
    return "\n".join(parts)


def file_of(statement: ast.ImportFrom) -> str:
    return (statement.module or "").partition(".")[2].replace(".", "/")


def reference(root: Path) -> str:
    """Returns an entry for each name that `__init__.pyi` exports, and for a module's own."""

    def parse(file: str) -> ast.Module:
        return ast.parse((root / PACKAGE / file).read_text(encoding="utf-8"))

    entries = {}
    for statement in parse("__init__.pyi").body:
        if not isinstance(statement, ast.ImportFrom):
            continue
        source = file_of(statement)
        for name in (alias.name for alias in statement.names):
            module = parse(f"{source or name}.py")
            own = list(module.body)
            for node in own:  # The base's methods are looked up in the module that imports it.
                if isinstance(node, ast.ImportFrom) and MIXIN in [one.name for one in node.names]:
                    module.body += parse(f"{file_of(node)}.py").body
            for node in own:
                if not isinstance(node, ast.FunctionDef | ast.ClassDef) or node.name[0] == "_":
                    continue
                if node.name == name or not source:
                    full = f"starling.{name}" if source else f"starling.{name}.{node.name}"
                    entries[full] = entry(full, node, module)
    return "\n".join(entries[name] for name in sorted(entries, key=str.lower))
