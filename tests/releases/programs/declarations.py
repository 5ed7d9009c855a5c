"""Turns the declarations of headers into statements that use them (probe_prelude.txt).

Each statement does what a plug-in could do, so it still compiles after a compatible change.
"""

import dataclasses
import pathlib
import re
from collections.abc import Iterator

from clang.cindex import (
    AccessSpecifier,
    Cursor,
    CursorKind,
    Diagnostic,
    Index,
    TranslationUnit,
    Type,
    conf,
)

from tests.releases.programs import use_exports

_CLASSES = (CursorKind.CLASS_DECL, CursorKind.STRUCT_DECL, CursorKind.UNION_DECL)
_FUNCTIONS = (
    CursorKind.CONSTRUCTOR,
    CursorKind.CONVERSION_FUNCTION,
    CursorKind.CXX_METHOD,
    CursorKind.FUNCTION_DECL,
    CursorKind.FUNCTION_TEMPLATE,
)
_TEMPLATE_PARAMETERS = (
    CursorKind.TEMPLATE_NON_TYPE_PARAMETER,
    CursorKind.TEMPLATE_TEMPLATE_PARAMETER,
    CursorKind.TEMPLATE_TYPE_PARAMETER,
)
# A template's arguments, by the name of its parameter. Any other parameter gets `float`.
_SAMPLES = {
    "Product": "Topology",
    "from": "DType::kF32",
    "kTyped": "true",
    "n": "2",
    "to": "DType::kF32",
    "type": "DType::kF32",
}
_TRAITS = ("default_constructible", "move_constructible", "copy_constructible", "copy_assignable")
_SPELLINGS = {
    r"\bstarling::": "",
    r"\bN_[A-Z0-9]+::": "HWY_NAMESPACE::",
    r"std::basic_string<char>": "std::string",
    r" (?=[&*])": "",
}
# Keeps the parsed headers, without the bodies of their functions, for the second pass.
_PARSE_HEADERS_ONCE = 0x4 | 0x40 | 0x100 | 0x800


class Optional(str):
    """A statement that belongs to the probe only if it compiles against the release itself."""


@dataclasses.dataclass(frozen=True)
class _Scope:
    name: str  # of a namespace or class, qualified
    namespace: str
    is_class: bool = False
    is_abstract: bool = False
    samples: tuple[tuple[str, str], ...] = ()  # within a template: what to write for which name

    def within(self, template: Cursor) -> tuple["_Scope", str]:
        """Returns the scope of a template's sample, and that sample's <arguments>."""
        names = [c.spelling for c in template.get_children() if c.kind in _TEMPLATE_PARAMETERS]
        samples = tuple((name, _SAMPLES.get(name, "float")) for name in names)
        arguments = f"<{', '.join(sample for _, sample in samples)}>" if samples else ""
        return dataclasses.replace(self, samples=self.samples + samples), arguments

    def spell(self, kind: Type) -> str:
        text = kind.spelling if self.samples else kind.get_canonical().spelling
        for name, sample in self.samples:
            text = re.sub(rf"(?<![\w:]){name}\b(?!<)", sample, text)
        for pattern, short in _SPELLINGS.items():
            text = re.sub(pattern, short, text)
        return text


def _parameters(function: Cursor) -> list[Cursor]:
    if function.kind != CursorKind.FUNCTION_TEMPLATE:
        return list(function.get_arguments())
    return [child for child in function.get_children() if child.kind == CursorKind.PARM_DECL]


def _is_final(cursor: Cursor) -> bool:
    return any(child.kind == CursorKind.CXX_FINAL_ATTR for child in cursor.get_children())


def _has_default(parameter: Cursor) -> bool:
    return any(token.spelling == "=" for token in parameter.get_tokens())


def _object(method: Cursor, scope: _Scope) -> str:
    if method.access_specifier == AccessSpecifier.PROTECTED:
        return "(*this)"
    const = "const " if re.search(r"\) const\b[^)]*$", method.type.spelling) else ""
    return f"A<{const}{scope.name}{'' if method.type.spelling.endswith('&&') else '&'}>()"


def _calls(function: Cursor, scope: _Scope) -> Iterator[str]:
    """Yields a call with all arguments, and one with only those that have no default."""
    scope, sample = scope.within(function)
    name, parameters = function.spelling, _parameters(function)
    if (count := function.get_num_template_arguments()) > 0:  # a specialization
        types = [scope.spell(function.get_template_argument_type(i)) for i in range(count)]
        sample = f"<{', '.join(types)}>"
    required = [parameter for parameter in parameters if not _has_default(parameter)]
    for given in parameters, required:
        values = [f"A<{scope.spell(parameter.type)}>()" for parameter in given]
        arguments, result = ", ".join(values), scope.spell(function.result_type)
        is_method = scope.is_class and not function.is_static_method()
        operands = [_object(function, scope)] * is_method + values
        if function.kind == CursorKind.CONSTRUCTOR:
            if scope.is_abstract or function.access_specifier == AccessSpecifier.PROTECTED:
                yield f"struct New : {scope.name} {{ New() : {scope.name}({arguments}) {{}} }};"
                continue
            if len(given) == 1:  # unless it is explicit
                yield Optional(f"FITS(({arguments}), {scope.name});")
            call, result = f"{scope.name}({arguments})", "void"
        elif function.kind == CursorKind.CONVERSION_FUNCTION:
            call = f"static_cast<{result}>({operands[0]})"
        elif re.fullmatch(r"operator[-+*/%<>=!&|^]+", name) and len(operands) == 2:
            call = f" {name.removeprefix('operator')} ".join(operands)
        elif is_method:
            call = f"{operands[0]}.{name}{sample}({arguments})"
        else:
            call = f"{scope.name}::{name}{sample}({arguments})"
        if scope.samples:
            yield Optional(f"using namespace {scope.namespace}; FITS(({call}), {result});")
        else:
            yield f"CALL(({call}), {result});"


def _signature(method: Cursor, scope: _Scope) -> str:
    parameters = ", ".join(scope.spell(parameter.type) for parameter in _parameters(method))
    qualifiers = method.type.spelling.rpartition(")")[2]
    return f"{method.spelling}({parameters}){qualifiers}"


def _override(method: Cursor, scope: _Scope) -> str:
    return f"{scope.spell(method.result_type)} {_signature(method, scope)} override;"


def _virtuals(kind: Cursor, scope: _Scope) -> dict[str, Cursor]:
    """Returns the last overrider of each virtual method of a class, by signature."""
    found: dict[str, Cursor] = {}
    # Clang shows no members of a template's instance, such as testing::TestWithParam<Case>.
    for child in (conf.lib.clang_getSpecializedCursorTemplate(kind) or kind).get_children():
        if child.kind == CursorKind.CXX_BASE_SPECIFIER:
            found |= _virtuals(child.type.get_canonical().get_declaration(), scope)
        elif child.kind == CursorKind.CXX_METHOD and child.is_virtual_method():
            found[_signature(child, scope)] = child
    return found


def _heirs(kind: Cursor, scope: _Scope) -> Iterator[str]:
    """Yields subclasses: one with only what is pure, and one for each other virtual method."""
    virtuals = _virtuals(kind, scope).values()
    if not virtuals or _is_final(kind):
        return
    pure = "".join(f"{_override(m, scope)} " for m in virtuals if m.is_pure_virtual_method())
    yield f"struct Heir : {scope.name} {{ {pure}}}; static_assert(!std::is_abstract_v<Heir>);"
    for method in virtuals:
        if method.semantic_parent == kind and not method.is_pure_virtual_method():
            if not _is_final(method):
                yield f"struct Heir : {scope.name} {{ {_override(method, scope)} }};"


def _class(kind: Cursor, outer: _Scope) -> Iterator[str]:
    scope, sample = outer.within(kind)
    name = f"{outer.name}::{kind.displayname if not sample else kind.spelling}{sample}"
    scope = dataclasses.replace(
        scope, name=name, is_class=True, is_abstract=kind.is_abstract_record()
    )
    if sample:  # Clang names the members of a template without its arguments.
        scope = dataclasses.replace(
            scope, samples=(*scope.samples, (f"{outer.name}::{kind.spelling}", name))
        )
    yield f"(void)sizeof({name});"
    members = list(kind.get_children())
    access = {m.access_specifier for m in members if m.kind == CursorKind.CONSTRUCTOR}
    # What only a factory makes may count as copyable although copying it does not compile.
    if access != {AccessSpecifier.PRIVATE}:
        for trait in _TRAITS:
            yield Optional(f"static_assert(std::is_{trait}_v<{name}>);")
    if scope.is_abstract and not access:
        yield Optional(f"struct New : {name} {{ New() {{}} }};")
    fields = [
        "{}" if member.type.get_declaration().is_anonymous() else f"A<{scope.spell(member.type)}>()"
        for member in members
        if member.kind == CursorKind.FIELD_DECL
    ]
    if fields and not access:
        yield Optional(f"FITS(({name}{{{', '.join(fields)}}}), void);")
    yield from _heirs(kind, scope)
    for member in members:
        if member.kind == CursorKind.FRIEND_DECL:
            for friend in member.get_children():
                if friend.kind == CursorKind.FUNCTION_DECL and friend.is_definition():
                    yield from _calls(friend, _Scope(scope.namespace, scope.namespace))
        elif member.access_specifier == AccessSpecifier.PUBLIC:
            yield from _uses(member, scope)
        elif member.access_specifier == AccessSpecifier.PROTECTED and not _is_final(kind):
            for use in _uses(member, scope):
                yield type(use)(f"struct Heir : {name} {{ void Use() {{ {use} }} }};")


def _message(message: Cursor, outer: _Scope) -> Iterator[str]:
    """Yields a protobuf message's name and getters, from which its other accessors follow."""
    scope = _Scope(f"{outer.name}::{message.spelling}", outer.namespace, is_class=True)
    members = list(message.get_children())
    fields = {
        found[1].lower()
        for member in members
        for constant in (member.get_children() if member.kind == CursorKind.ENUM_DECL else ())
        if (found := re.fullmatch(r"k(\w+)FieldNumber", constant.spelling))
    }
    yield f"(void)sizeof({scope.name});"
    for member in members:
        if member.kind == CursorKind.CXX_METHOD and not _parameters(member):
            if member.spelling.removeprefix("has_").replace("_", "") in fields:
                yield from _calls(member, scope)


def _uses(cursor: Cursor, scope: _Scope) -> Iterator[str]:
    name, kind = f"{scope.name}::{cursor.spelling}", cursor.kind
    in_template = Optional if scope.samples else str
    if kind in _FUNCTIONS:
        if cursor.availability.name == "NOT_AVAILABLE":  # deleted
            return
        if not scope.is_class and cursor.semantic_parent.kind != CursorKind.NAMESPACE:
            return  # a method's definition
        if kind == CursorKind.FUNCTION_TEMPLATE and not scope.is_class:
            yield f"using {name};"
        elif kind == CursorKind.FUNCTION_TEMPLATE:
            yield Optional(f"struct Heir : {scope.name} {{ using {name}; }};")
        yield from _calls(cursor, scope)
    elif kind == CursorKind.CLASS_TEMPLATE:
        if not scope.is_class:
            yield f"using {name};"
        yield from map(Optional, _class(cursor, scope))
    elif kind in _CLASSES and cursor.is_definition() and cursor.spelling:
        yield from _class(cursor, scope)
    elif kind == CursorKind.CXX_BASE_SPECIFIER:
        yield in_template(f"FITS((A<{scope.name}*>()), {scope.spell(cursor.type)}*);")
    elif kind == CursorKind.ENUM_DECL:
        owner = name if cursor.is_scoped_enum() else scope.name
        for constant in cursor.get_children():
            if constant.kind == CursorKind.ENUM_CONSTANT_DECL and "_INT_M" not in constant.spelling:
                yield f"FITS(({owner}::{constant.spelling}), {name if cursor.spelling else 'int'});"
    elif kind == CursorKind.FIELD_DECL and cursor.type.get_declaration().is_anonymous():
        for field in cursor.type.get_canonical().get_fields():
            yield from _uses(field, dataclasses.replace(scope, name=f"decltype({name})"))
    elif kind == CursorKind.FIELD_DECL:
        value = f"{_object(cursor, scope).replace('const ', '')}.{cursor.spelling}"
        yield in_template(f"HOLDS(({value}), {scope.spell(cursor.type)});")
    elif kind == CursorKind.VAR_DECL:
        yield in_template(f"HOLDS(({name}), {scope.spell(cursor.type)});")
    elif kind in (CursorKind.TYPEDEF_DECL, CursorKind.TYPE_ALIAS_DECL):
        meant = scope.spell(cursor.underlying_typedef_type)
        yield in_template(f"static_assert(kFits<{meant}, {name}>);")
    elif cursor.spelling and not scope.is_class and kind not in _CLASSES:
        yield f"using {name};"  # such as a variable template


def _walk(namespace: Cursor, name: str, headers: list[str]) -> Iterator[tuple[str, str]]:
    """Yields (header, statement) for what `headers` declare in a namespace."""
    scope = _Scope(name, name)
    for cursor in namespace.get_children():
        header = cursor.location.file.name.removeprefix("./") if cursor.location.file else ""
        if header not in headers:
            continue
        if cursor.kind == CursorKind.NAMESPACE:
            inner = re.sub(r"^N_[A-Z0-9]+$", "HWY_NAMESPACE", cursor.spelling)
            if (name or inner == "starling") and not inner.endswith("internal"):
                yield from _walk(cursor, "::".join(filter(None, [name, inner])), headers)
        elif name and not header.endswith(".pb.h"):
            yield from ((header, use) for use in _uses(cursor, scope))
        elif name and cursor.kind == CursorKind.ENUM_DECL:
            yield from ((header, use) for use in _uses(cursor, scope))
        elif name and cursor.kind == CursorKind.CLASS_DECL and cursor.is_definition():
            if not cursor.spelling.endswith("_DoNotUse"):
                yield from ((header, use) for use in _message(cursor, scope))


def _macros(text: str) -> Iterator[str]:
    """Leaves out names that end in an underscore, which are guards and helpers."""
    defined = re.findall(r"^#define (\w*[^\W_])\b(\(.*?\))?", text, re.MULTILINE)
    for name, parameters in dict(sorted(defined)).items():  # The one with parameters wins.
        yield f"MACRO({name}{parameters.replace('...', 'more')});"


def _errors(unit: TranslationUnit, text: str) -> dict[str, str]:
    """Compiles `text`, and returns the statements that fail, each with its first error."""
    unit.reparse([("probe.cc", text)])
    lines = text.splitlines()
    failing: dict[str, str] = {}
    for error in unit.diagnostics:
        if error.severity >= Diagnostic.Error:
            places = [note.location for note in [error, *error.children]]
            own = [lines[at.line - 1] for at in places if at.file and at.file.name == "probe.cc"]
            uses = re.findall(r"^inline void \w+\(\) { (.*) }$", "\n".join(own), re.MULTILINE)
            failing.setdefault(uses[0] if uses else "", str(error))
    return failing


def statements(headers: list[str], flags: list[str]) -> dict[str, list[str]]:
    """Returns the statements for each of `headers`, which lie below the current folder."""
    flags = ["-std=c++17", "-I.", "-ferror-limit=0", "-fno-spell-checking", *flags]
    unit = Index.create().parse(
        "probe.cc", flags, [("probe.cc", use_exports.source(headers, {}))], _PARSE_HEADERS_ONCE
    )
    found = list(_walk(unit.cursor, "", headers))
    for header in headers:
        if not header.endswith(".pb.h"):
            found += [(header, use) for use in _macros(pathlib.Path(header).read_text("utf-8"))]
    probe: use_exports.Probe = {header: {} for header in headers}
    for header, statement in found:
        probe[header][statement] = "1"
    # Clang reports a template's error only where it is first used, so one pass may not find all.
    while failing := _errors(unit, use_exports.source(headers, probe)):
        optional = {use for _, use in found if isinstance(use, Optional)}
        if problems := [f"{why}\n  {use}" for use, why in failing.items() if use not in optional]:
            raise ValueError("the probe does not fit its own release:\n" + "\n".join(problems))
        for header, statement in found:
            if statement in failing:
                probe[header].pop(statement, None)
    return {header: list(uses) for header, uses in probe.items()}
