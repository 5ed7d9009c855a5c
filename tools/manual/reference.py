"""Generates the references from the program, its .proto files and the Python package."""

import re
from collections.abc import Callable
from pathlib import Path

from tools.manual import python_api
from tools.manual.fields import Schema, prose
from tools.manual.pages import PACKAGES, ManualError

COMMAND = "./bazelw run //docs:reference"
# What a page has above this line is written by hand.
MARK = f"<!-- The rest of this page is generated: {COMMAND} -->\n"
REGISTRATION = re.compile(
    r'^STARLING_REGISTER_PLUGIN\(\s*(\w+),\s*\w+,\s*([\w:]+),[^";]*"(\w+)"'
    r'(?:,\s*"([^"]*)")?',
    re.MULTILINE,
)
# Not every build lists these, so their summaries come from the source.
OPTIONAL = {("backend", "nccl")}

# Returns what `starling` prints for these arguments.
Program = Callable[..., str]


def rows(text: str, key: str = r"\S+") -> dict[str, str]:
    """Returns the indented two-column rows that the program prints, with wrapped lines joined."""
    found = re.findall(rf"^  ({key})(.*(?:\n    .*)*)", text, re.MULTILINE)
    return {left: " ".join(right.split()) for left, right in found}


def command_line(starling: Program) -> str:
    parts = []
    for verb in rows(starling("--help")):
        text = starling(verb, "--help")
        usage, summary = text.split("\n\n")[:2]
        parts.append(
            f"## starling {verb}\n\n    {usage.removeprefix('usage: ')}\n\n"
            f"{prose(summary[0].upper() + summary[1:])}\n"
        )
        flags = rows(text, r"--\S+(?: [A-Z]+=[A-Z]+)?")
        if flags:
            parts.append(
                "| flag | effect |\n|---|---|\n"
                + "".join(f"| `{flag}` | {prose(effect)} |\n" for flag, effect in flags.items())
            )
    return "\n".join(parts)


def sources(root: Path, pattern: str) -> list[Path]:
    return [
        path
        for package in ("core", "python", *PACKAGES)
        if package != "tests"
        for path in sorted((root / package).rglob(pattern))
        if "test" not in path.name
    ]


def registrations(root: Path) -> dict[tuple[str, str], tuple[str, Path, str]]:
    """Returns {(kind, name): (config message, folder, summary)} of the plug-ins in the tree.

    `starling describe` knows the message too, but a start of the program per plug-in takes a minute
    in all.
    """
    found = {}
    for path in sources(root, "*.cc"):
        text = path.read_text(encoding="utf-8")
        for product, config, name, summary in REGISTRATION.findall(text):
            kind = re.sub(r"\B([A-Z])", r"_\1", product).lower()
            found[kind, name] = (config.split("::")[-1], path.parent.relative_to(root), summary)
    return found


def config(root: Path, starling: Program) -> dict[str, str]:
    """Returns the generated part of docs/fields.md, and a page per kind of plug-in."""
    protos = [str(path.relative_to(root)) for path in sources(root, "*.proto")]
    schema = Schema(root, [*protos, "google/protobuf/empty.proto"])
    blocks = schema.blocks("starling.Experiment")
    index = ["## Experiment\n", schema.table("starling.Experiment", stop=tuple(blocks.values()))]
    for field, message in blocks.items():
        index += [f"## {field}\n", schema.table(message, field + ".")]
    index += [
        "## Sweep\n",
        schema.table("starling.Sweep", stop=("starling.Experiment",)),
        "## Cluster\n",
        schema.table("starling.ClusterSpec"),
        "## Plug-ins\n",
        "| kind | names |\n|---|---|",
    ]
    pages = {}
    registered = registrations(root)
    for kind, text in re.findall(r"^(\w+)\n((?:  .*\n)+)", starling("list"), re.MULTILINE):
        if kind in ("cluster", "recipe"):  # files, which have no options
            continue
        parts, links = [f"# Options: {kind}\n"], []
        summaries = rows(text) | {
            name: registered[of, name][2] for of, name in OPTIONAL & registered.keys() if of == kind
        }
        for name, summary in sorted(summaries.items()):
            if (kind, name) not in registered:
                raise ManualError(f"found no STARLING_REGISTER_PLUGIN of {kind} {name}")
            message, folder, _ = registered[kind, name]
            parts += [
                f"## {name}\n",
                f"{prose(summary)} ([details](../../{folder}))\n",
                schema.table(schema.full_name(message, folder)),
            ]
            links.append(f"[`{name}`](fields/{kind}.md#{name})")
        pages[f"docs/fields/{kind}.md"] = "\n".join(parts)
        index.append(f"| {kind} | {', '.join(links)} |")
    return {"docs/fields.md": "\n".join(index) + "\n", **pages}


def changes(root: Path, starling: Program) -> dict[str, str | None]:
    """Returns the pages that are out of date by path, with their new text, or None to delete."""
    generated = {
        "docs/cli.md": command_line(starling),
        **config(root, starling),
        "docs/python_reference.md": python_api.reference(root),
    }
    found: dict[str, str | None] = {
        str(path.relative_to(root)): None
        for path in sorted(root.glob("docs/fields/*.md"))
        if path.read_text(encoding="utf-8").startswith(MARK)
    }
    for page, text in generated.items():
        old = (root / page).read_text(encoding="utf-8") if (root / page).exists() else MARK
        head, mark, _ = old.partition(MARK)
        if not mark:
            raise ManualError(f"{page} lacks the line {MARK.strip()}")
        found[page] = f"{head}{MARK}\n{text}"
        if found[page] == old:
            del found[page]
    return found


def rewrite(root: Path, starling: Program) -> list[str]:
    """Brings the pages up to date, and returns those that have changed."""
    changed = changes(root, starling)
    for page, text in changed.items():
        if text is None:
            (root / page).unlink()
        else:
            (root / page).parent.mkdir(exist_ok=True)
            (root / page).write_text(text, encoding="utf-8")
    return list(changed)
