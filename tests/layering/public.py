"""Holds the table of public headers and labels in docs/plugin_reference.md to the BUILD files.

The table may lose no released header, and gain one only if a plug-in's template needs it.
"""

import os
import re

from tests.layering import rules

PAGE = "docs/plugin_reference.md"
TEMPLATES = "tools/new_plugin/"
RELEASED = "tests/releases/programs/headers.txt"
# Visible to all only because starling_experiment links them into users' programs.
LINKED_BY_MACROS = ("//experiments/commands", "//experiments/launch:built_in_config")

_ROW = re.compile(r"\| `//([\w/]+)` \| (.*) \|$")
_ENTRY = re.compile(r"`([\w.]+)`(?: \(with ([^)]*)\))?")
_SOURCES = (".cc", ".cu", ".h", ".proto")
_USE = re.compile(r'^(?:#include|import) "(.*?)"', re.MULTILINE)

Files = dict[str, set[str]]  # label -> the files that it exports, relative to its package


def _listed(tree: rules.Tree) -> Files:
    listed: Files = {}
    for row in filter(None, map(_ROW.match, tree.lines(PAGE))):
        for entry, more in _ENTRY.findall(row.group(2)):
            name, ending = os.path.splitext(entry)
            label = f"//{row.group(1)}:{name}" + ("_proto" if ending == ".proto" else "")
            listed[label] = set(re.findall("`(.*?)`", more)) | ({entry} if ending else set())
    return listed


def _visible(tree: rules.Tree) -> Files:
    visible: Files = {}
    for package, file in map(os.path.split, tree.files):
        if file != "BUILD" or package.split("/")[0] not in rules.FOLDERS:
            continue
        calls = tree.rules(package)
        default = next((c["default_visibility"] for c in calls if "default_visibility" in c), ())
        for call in calls:
            if "//visibility:public" not in call.get("visibility", default):
                continue
            name = next(iter(call.get("name", ())), "")
            if call["rule"] == "starling_proto":
                visible[f"//{package}:{name}_proto"] = {name + ".proto"}
            elif call["rule"] in ("starling_library", "cc_library"):
                headers = call.get("hdrs", set()) | call.get("textual_hdrs", set())
                visible[f"//{package}:{name}"] = headers
    return visible


def documented(tree: rules.Tree) -> list[str]:
    """Returns problems in the form of rules.py."""
    listed, visible = _listed(tree), _visible(tree)
    problems = []
    for label, files in sorted(listed.items()):
        if label not in visible:
            problems.append(f"{PAGE}:1: {label} is listed, but no BUILD file makes it public")
        elif files != visible[label]:
            problems.append(
                f"{PAGE}:1: {label} is listed with {sorted(files)}, but exports "
                f"{sorted(visible[label])}"
            )
    for label in sorted(visible.keys() - listed.keys()):
        if not label.startswith(LINKED_BY_MACROS):
            problems.append(f"{PAGE}:1: {label} is public; list it, or narrow its visibility")
    return problems + vanished(tree)


def _reached_by_templates(tree: rules.Tree) -> set[str]:
    """Returns the headers that a template includes or imports, directly or through others."""
    files = set(tree.files)
    waiting = [file for file in files if file.startswith(TEMPLATES) and file.endswith(_SOURCES)]
    reached: set[str] = set()
    while waiting:
        text = "\n".join(tree.lines(waiting.pop()))
        new = {path.replace(".pb.h", ".proto") for path in _USE.findall(text)} - reached
        reached |= new
        waiting += new & files
    return reached


def _paths(tree: rules.Tree) -> set[str]:
    return {
        f"{label[2:].partition(':')[0]}/{file}"
        for label, files in _listed(tree).items()
        for file in files
    }


def needed(tree: rules.Tree) -> list[str]:
    """Returns a problem for each public header that the release lacked and no template needs."""
    allowed = _reached_by_templates(tree) | set(tree.lines(RELEASED))
    return [
        f"{PAGE}:1: {path} is newly public, but no template in {TEMPLATES} needs it; keep it "
        "internal, because users rely on what is public"
        for path in sorted(_paths(tree) - allowed)
    ]


def vanished(tree: rules.Tree) -> list[str]:
    """Returns a problem for each released header that the table lacks."""
    missing = set(filter(None, tree.lines(RELEASED))) - _paths(tree)
    return [f"{PAGE}:1: {path} is in {RELEASED}, but is not public" for path in sorted(missing)]
