"""Keeps the trainer, models, data sets and the monitor out of the module starling._engine.

A user's own training loop needs none of them. The rule follows the deps in the BUILD files.
"""

import os

from tests.layering import rules

ROOT = "//python/engine:engine"
# python/BUILD adds the plug-ins of these folders.
PLUGINS = ("comm/compressors/", "optim/", "topology/")
# A package stands for all targets in and below it.
FORBIDDEN = (
    "//data",
    "//experiments/monitor",
    "//experiments/plan:plan",
    "//experiments/training:trainer",
    "//models",
)


def _absolute(label: str, package: str) -> str:
    if label.startswith(":"):
        return f"//{package}{label}"
    return label if ":" in label else f"{label}:{os.path.basename(label)}"


def _deps(tree: rules.Tree) -> dict[str, list[str]]:
    deps = {}
    for package, file in map(os.path.split, tree.files):
        for call in tree.rules(package) if file == "BUILD" else []:
            named = {str(s) for key in ("deps", "interface", "actual") for s in call.get(key, ())}
            labels = sorted(_absolute(s, package) for s in named if s.startswith((":", "//")))
            for name in call.get("name", ()):
                deps[f"//{package}:{name}"] = labels
    return deps


def stands_alone(tree: rules.Tree) -> list[str]:
    """Returns problems in the form of rules.py, each with a shortest path to what is forbidden."""
    deps = _deps(tree)
    if ROOT not in deps:
        return [f"python/engine/BUILD:1: there is no {ROOT}"]
    queue = [[ROOT]]
    for folder, names in sorted(tree.plugins().items()):
        if folder.startswith(PLUGINS):
            queue += [[f"//{folder}:{name}"] for name in sorted(names)]
    seen = {path[0] for path in queue}
    problems = []
    for path in queue:  # It grows meanwhile.
        for label in deps.get(path[-1], []):
            if any(label == f or label.startswith((f + ":", f + "/")) for f in FORBIDDEN):
                package = path[-1][2:].partition(":")[0]
                way = " -> ".join([*path, label])
                problems.append(f"{package}/BUILD:1: the engine may not link {label}: {way}")
            elif label not in seen:
                seen.add(label)
                queue.append([*path, label])
    return problems
