"""Reads config fields from the .proto files, and writes them as tables."""

import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from tools.manual.pages import ManualError


def prose(text: str) -> str:
    """Returns help text as one line of Markdown that also fits into a table."""
    pieces = re.sub(r"[ \n]+", " ", text.strip()).split("`")
    pieces[::2] = [
        re.sub(r"([*|\[\\])", r"\\\1", piece).replace("<", "&lt;") for piece in pieces[::2]
    ]
    return "`".join(pieces)


def number(value: float) -> str:
    return f"{value:.15g}"


class Schema:
    """All messages of some .proto files, with the rules of core/config/options.proto."""

    def __init__(self, root: Path, protos: list[str]) -> None:
        from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

        with tempfile.NamedTemporaryFile() as out:
            protoc = subprocess.run(
                [
                    "protoc",
                    "-I.",
                    "-I/usr/include",
                    "--include_imports",
                    "--include_source_info",
                    "--descriptor_set_out=" + out.name,
                    *protos,
                ],
                cwd=root,
                capture_output=True,
                text=True,
                check=False,
            )
            if protoc.returncode:
                raise ManualError("protoc failed:\n" + protoc.stderr)
            files = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file
        self._pool = descriptor_pool.DescriptorPool()
        self._comments: dict[str, str] = {}
        self._declared: dict[str, list[tuple[Path, str]]] = {}  # (folder, full name) by name
        for file in files:
            self._pool.Add(file)
            for message in file.message_type:
                self._declared.setdefault(message.name, []).append(
                    (Path(file.name).parent, f"{file.package}.{message.name}")
                )
            comments = {
                tuple(place.path): place.trailing_comments or place.leading_comments
                for place in file.source_code_info.location
            }
            self._note(file.package, file.message_type, (4,), comments)
        # Only the options class of this pool knows the extension.
        factory = message_factory.MessageFactory(self._pool)
        self._rules = self._pool.FindExtensionByName("starling.rules")
        self._options = factory.GetPrototype(self._rules.containing_type)
        factory.GetPrototype(self._rules.message_type)

    def _note(
        self, scope: str, messages: Any, path: tuple[int, ...], comments: dict[tuple[int, ...], str]
    ) -> None:
        """Keeps the comments of fields. A path consists of field numbers of descriptor.proto."""
        for i, message in enumerate(messages):
            name = f"{scope}.{message.name}"
            for j, field in enumerate(message.field):
                self._comments[f"{name}.{field.name}"] = comments.get((*path, i, 2, j), "")
            self._note(name, message.nested_type, (*path, i, 3), comments)

    def _rules_of(self, field: Any) -> Any:
        options = self._options.FromString(field.GetOptions().SerializeToString())
        return options.Extensions[self._rules]

    def _row(self, path: str, field: Any) -> str:
        rules = self._rules_of(field)
        if field.enum_type:
            kind = ", ".join(value.name for value in field.enum_type.values)
        elif field.message_type:
            kind = f"{rules.plugin_kind} plug-in" if rules.plugin_kind else field.message_type.name
        else:
            kind = {
                field.CPPTYPE_BOOL: "bool",
                field.CPPTYPE_STRING: "string",
                field.CPPTYPE_DOUBLE: "number",
                field.CPPTYPE_FLOAT: "number",
            }.get(field.cpp_type, "integer")
        if field.label == field.LABEL_REPEATED:
            kind = "list of " + kind
        if rules.unit:
            kind += f" ({rules.unit})"
        if rules.HasField("min"):
            kind += f", {'>' if rules.exclusive_min else '≥'}\u00a0{number(rules.min)}"
        if rules.HasField("max"):
            kind += f", {'<' if rules.exclusive_max else '≤'}\u00a0{number(rules.max)}"
        meaning = rules.help or self._comments.get(field.full_name, "")
        default = f"`{rules.default}`" if rules.default else ""
        return f"| `{path}` | {prose(kind)} | {default} | {prose(meaning)} |"

    def _rows(self, message: Any, prefix: str, stop: tuple[str, ...]) -> list[str]:
        rows = []
        for field in message.fields:
            if self._rules_of(field).hidden:
                continue
            inner = field.message_type
            if inner is None or inner.full_name in stop:
                rows.append(self._row(prefix + field.name, field))
                continue
            path = prefix + field.name + ("[i]." if field.label == field.LABEL_REPEATED else ".")
            rows += self._rows(inner, path, (*stop, inner.full_name))
        return rows

    def full_name(self, name: str, folder: Path) -> str:
        """Returns the message that C++ code in `folder` calls `name`, in whatever package."""
        if name not in self._declared:
            raise ManualError(f"{folder} uses the message {name}, which no .proto file declares")
        return max(self._declared[name], key=lambda place: place[0] == folder)[1]

    def table(self, name: str, prefix: str = "", stop: tuple[str, ...] = ()) -> str:
        """Returns the fields of a message by their paths for --set.

        Inner messages are expanded, except plug-ins and those named in `stop`.
        """
        rows = self._rows(
            self._pool.FindMessageTypeByName(name), prefix, (name, "starling.PluginRef", *stop)
        )
        if not rows:
            return "No options.\n"
        return "\n".join(["| field | type | default | meaning |", "|---|---|---|---|", *rows, ""])

    def blocks(self, name: str) -> dict[str, str]:
        """Returns {field: message} of the inner messages that are neither lists nor plug-ins."""
        return {
            field.name: field.message_type.full_name
            for field in self._pool.FindMessageTypeByName(name).fields
            if field.message_type
            and field.label != field.LABEL_REPEATED
            and field.message_type.name != "PluginRef"
        }
