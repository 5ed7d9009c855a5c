"""Generates the command-line and config references from the program and its .proto files."""

import concurrent.futures
import re
import subprocess
from pathlib import Path

from tools.manual.fields import Schema, prose
from tools.manual.pages import PACKAGES, ManualError

REGISTRATION = re.compile(r'^STARLING_REGISTER_PLUGIN\(\s*(\w+),\s*\w+,\s*([\w:]+),[^";]*"(\w+)"',
                          re.MULTILINE)


def output(starling: Path, *arguments: str) -> str:
    result = subprocess.run([starling, *arguments], capture_output=True, text=True, check=False)
    if result.returncode:
        raise ManualError(f"`starling {' '.join(arguments)}` failed:\n{result.stderr}")
    return result.stdout


def rows(text: str, key: str = r"\S+") -> dict[str, str]:
    """Returns the indented two-column rows that the program prints, with wrapped lines joined."""
    found = re.findall(rf"^  ({key})(.*(?:\n    .*)*)", text, re.MULTILINE)
    return {left: " ".join(right.split()) for left, right in found}


def command_line(starling: Path) -> str:
    verbs = list(rows(output(starling, "--help")))
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        helps = pool.map(lambda verb: output(starling, verb, "--help"), verbs)
    parts = []
    for verb, text in zip(verbs, helps, strict=True):
        usage, summary = text.split("\n\n")[:2]
        parts.append(f"## starling {verb}\n\n    {usage.removeprefix('usage: ')}\n\n"
                     f"{prose(summary[0].upper() + summary[1:])}\n")
        flags = rows(text, r"--\S+(?: [A-Z]+=[A-Z]+)?")
        if flags:
            parts.append("| flag | effect |\n|---|---|\n" + "".join(
                f"| `{flag}` | {prose(effect)} |\n" for flag, effect in flags.items()))
    return "\n".join(parts)


def sources(root: Path, pattern: str) -> list[Path]:
    return [path for package in ("core", "python", *PACKAGES) if package != "tests"
            for path in sorted((root / package).rglob(pattern)) if "test" not in path.name]


def registrations(root: Path) -> dict[tuple[str, str], tuple[str, Path]]:
    """Returns {(kind, name): (config message, folder)} of the plug-ins in the tree.

    `starling describe` knows the message too, but a start of the program per plug-in takes a minute
    in all.
    """
    found = {}
    for path in sources(root, "*.cc"):
        for product, config, name in REGISTRATION.findall(path.read_text(encoding="utf-8")):
            kind = re.sub(r"\B([A-Z])", r"_\1", product).lower()
            found[kind, name] = (config.split("::")[-1], path.parent.relative_to(root))
    return found


def config(root: Path, starling: Path) -> dict[str, str]:
    """Returns the generated part of docs/fields.md, and a page per kind of plug-in."""
    protos = [str(path.relative_to(root)) for path in sources(root, "*.proto")]
    schema = Schema(root, [*protos, "google/protobuf/empty.proto"])
    blocks = schema.blocks("starling.Experiment")
    index = ["## Experiment\n", schema.table("starling.Experiment", stop=tuple(blocks.values()))]
    for field, message in blocks.items():
        index += [f"## {field}\n", schema.table(message, field + ".")]
    index += ["## Sweep\n", schema.table("starling.Sweep", stop=("starling.Experiment",)),
              "## Cluster\n", schema.table("starling.ClusterSpec"),
              "## Plug-ins\n", "| kind | names |\n|---|---|"]
    pages = {}
    registered = registrations(root)
    for kind, text in re.findall(r"^(\w+)\n((?:  .*\n)+)", output(starling, "list"), re.MULTILINE):
        if kind in ("cluster", "recipe"):  # files, which have no options
            continue
        parts, links = [f"# Options: {kind}\n"], []
        for name, summary in rows(text).items():
            if (kind, name) not in registered:
                raise ManualError(f"found no STARLING_REGISTER_PLUGIN of {kind} {name}")
            message, folder = registered[kind, name]
            parts += [f"## {name}\n", f"{prose(summary)} ([details](../../{folder}))\n",
                      schema.table(schema.full_name(message, folder))]
            links.append(f"[`{name}`](fields/{kind}.md#{name})")
        pages[f"docs/fields/{kind}.md"] = "\n".join(parts)
        index.append(f"| {kind} | {', '.join(links)} |")
    return {"docs/fields.md": "\n".join(index) + "\n", **pages}


def generate(root: Path, starling: Path) -> dict[str, str]:
    """Returns the generated Markdown by the path of its page."""
    return {"docs/cli.md": command_line(starling), **config(root, starling)}
