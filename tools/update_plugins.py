"""Writes the lists of plug-ins (plugins.bzl) from the tree:  ./bazelw run //tools:update_plugins

A plug-in is a folder whose BUILD calls plugin_library; its interface says which list it belongs to.
It also writes the list of C++ tests, from which the test programs are made. The lists are files, not
something Bazel computes, because Bazel cannot glob over packages; a test holds them to the tree.
"""

import ast
import os

# kind -> (the interface that its plug-ins implement, the folder where new ones go). The list of a
# kind lies beside its interface.
KINDS = {
    "algorithm": ("//optim:algorithm", "optim/algorithms"),
    "backend": ("//comm:backend", "comm/backends"),
    "compressor": ("//comm:compressor", "comm/compressors"),
    "dataset": ("//data:dataset", "data/datasets"),
    "launcher": ("//experiments/sweep:launcher", "experiments/sweep/launchers"),
    "metric_sink": ("//experiments/record:metrics", "experiments/record/sinks"),
    "model": ("//models:model", "models"),
    "optimizer": ("//optim:optimizer", "optim/optimizers"),
    "partition": ("//data:partition", "data/partitions"),
    "placement": ("//cluster/pipeline:placement", "cluster/pipeline/placements"),
    "schedule": ("//optim:schedule", "optim/schedules"),
    "topology": ("//topology", "topology"),
}


# The top-level directories that have a program in tests/programs.
TESTED = ("cluster", "comm", "core", "data", "experiments", "models", "optim", "topology")


def _calls(root):
    """Yields (package, macro, its constant attributes) for the calls in the BUILD files below `root`."""
    for folder, children, files in os.walk(root):
        children[:] = [c for c in children if not c.startswith((".", "bazel-")) and c != "third_party"]
        if "BUILD" not in files:
            continue
        with open(os.path.join(folder, "BUILD"), encoding="utf-8") as file:
            calls = [statement.value for statement in ast.parse(file.read()).body
                     if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Call)]
        package = os.path.relpath(folder, root).replace(os.sep, "/")
        for call in calls:
            yield package, getattr(call.func, "id", ""), {
                keyword.arg: getattr(keyword.value, "value", None) for keyword in call.keywords}


def find_plugins(root):
    """Returns [(label, interface)] of every plugin_library below `root`, sorted."""
    found = []
    for package, macro, attributes in _calls(root):
        if macro == "plugin_library":
            name = attributes["name"]
            same = package.rsplit("/", 1)[-1] == name
            label = "//%s" % package if same else "//%s:%s" % (package, name)
            found.append((label, attributes["interface"]))
    return sorted(found)


def find_tests(root):
    """Returns the labels of the C++ tests in the directories TESTED, by package."""
    endings = {"starling_test": "", "plugin_library": "_test"}
    return ["//%s:%s" % test for test in sorted(
        (package, attributes["name"] + endings[macro]) for package, macro, attributes in _calls(root)
        if macro in endings and package.split("/")[0] in TESTED)]


def linked_plugins(root):
    """As find_plugins, without those that are no part of `starling`: examples, and tests' own."""
    return [(label, interface) for label, interface in find_plugins(root)
            if not label.startswith(("//docs", "//tests"))]


def render(root):
    """Returns {path of a list: its contents}."""
    plugins = linked_plugins(root)
    unknown = [p for p in plugins if p[1] not in {interface for interface, _ in KINDS.values()}]
    if unknown:
        raise SystemExit("%s implements %s, which has no list in %s" % (*unknown[0], __file__))
    files = {}
    for kind, (interface, _) in sorted(KINDS.items()):
        path = interface[2:].partition(":")[0] + "/plugins.bzl"
        entries = "".join('    "%s",\n' % label for label, found in plugins if found == interface)
        files.setdefault(path, '"""The plug-ins of this folder; written by `./bazelw run '
                               '//tools:update_plugins`."""\n')
        files[path] += "\n%s_PLUGINS = [\n%s]\n" % (kind.upper(), entries)
    files["third_party/unity/test_list.bzl"] = (
        '"""The C++ tests; written by `./bazelw run //tools:update_plugins`."""\n\n'
        "CC_TESTS = [\n%s]\n" % "".join('    "%s",\n' % label for label in find_tests(root)))
    return files


def write(root):
    """Writes the lists that are not up to date."""
    for path, text in render(root).items():
        with open(os.path.join(root, path), "r+", encoding="utf-8") as file:
            if file.read() != text:
                file.seek(0)
                file.truncate()
                file.write(text)
                print("Wrote " + os.path.join(root, path))


if __name__ == "__main__":
    write(os.environ["BUILD_WORKSPACE_DIRECTORY"])
