"""The rules on who may include whom, and on what a file looks like, checked on the source text.

Each function takes a Tree and returns problems as "path:line: what is wrong, what would be right".
They look at what Bazel does not: it hides undeclared headers of our own, but /usr/include is always
in the compiler's search path, and no build fails when a folder depends on one above it.
"""

import ast
import os
import re

# Folder -> folders whose headers it may include, besides its own.
MAY_INCLUDE = {
    "core": set(),
    "topology": {"core"},
    "cluster": {"core", "topology"},
    "comm": {"core", "topology"},
    "comm/backends/sim": {"core", "topology", "cluster"},
    "data": {"core"},
    "models": {"core", "data"},
    "optim": {"core", "topology", "comm"},
}
# These assemble everything; each may use those before it.
ASSEMBLERS = ["experiments", "python", "docs", "tests"]
FOLDERS = sorted(name for name in MAY_INCLUDE if "/" not in name) + ASSEMBLERS

# The rooms of experiments/, from the ground up: each may include those before it. What lies in
# experiments/ itself may include them all.
ROOMS = ["output", "plan", "recipes", "record", "sites", "monitor", "training", "prediction", "launch",
         "fault_tolerance", "report", "sweep", "replay", "commands"]

TORCH = ("torch/", "ATen/", "c10/", "caffe2/")

# Include prefix -> label that must be among the deps.
LIBRARIES = {
    "ATen/": "//third_party/torch",
    "absl/": "//third_party/absl",
    "benchmark/": "//third_party/benchmark",
    "boost/": "//third_party/boost",
    "c10/": "//third_party/torch",
    "cuda_runtime.h": "//third_party/cuda",
    "curl/": "//third_party/curl",
    "gflags/": "//third_party/gflags",
    "glog/": "//third_party/glog",
    "gmock/": "//third_party/gtest",
    "google/protobuf/": "//third_party/protobuf",
    "gtest/": "//third_party/gtest",
    "hwy/": "//third_party/hwy",
    "jerror.h": "//third_party/jpeg",
    "jpeglib.h": "//third_party/jpeg",
    "metis.h": "//third_party/metis",
    "mpi.h": "//third_party/mpi",
    "nccl.h": "//third_party/cuda:nccl",
    "nlohmann/": "//third_party/nlohmann_json",
    "openssl/": "//third_party/openssl",
    "png.h": "//third_party/png",
    "pybind11/": "//third_party/pybind11",
    "simgrid/": "//third_party/simgrid",
    "sodium.h": "//third_party/sodium",
    "torch/": "//third_party/torch",
    "zip.h": "//third_party/zip",
    "zlib.h": "//third_party/zlib",
    "zmq": "//third_party/zeromq",
}

_INCLUDE = re.compile(r'^\s*#\s*include\s+["<]([^">]+)[">]')
_EXTERNAL = re.compile(r'"(@\w*//[^"]*)"')
# Outside third_party, only these labels of other repositories: our own, Bazel's, and .proto files.
_EXTERNAL_OK = re.compile(r"@starling//|@bazel_tools//|@com_google_protobuf//:\w+_proto$")


def _defaults(rule, call):
    """What core/library.bzl and core/plugin.bzl fill in; `always` are deps that they add."""
    name = next(iter(call.get("name", ())), "")
    absl, gtest = {"//third_party/absl"}, {"//third_party/gtest:gtest_main"}
    return {
        "plugin_library": {"srcs": {name + ".cc"}, "always": absl},
        "starling_library": {"srcs": {name + ".cc"}, "hdrs": {name + ".h"}, "always": absl},
        "starling_test": {"srcs": {name + ".cc"}, "main": gtest, "always": absl},
    }.get(rule, {})


class Tree:
    """The source files below `root`, by path relative to it."""

    def __init__(self, root):
        self.root = root
        self.files = []
        for folder, folders, files in os.walk(root):
            folders[:] = sorted(
                f for f in folders if not f.startswith(("bazel-", ".git", "__pycache__")))
            self.files += [os.path.relpath(os.path.join(folder, f), root) for f in sorted(files)]

    def lines(self, path):
        with open(os.path.join(self.root, path), encoding="utf-8") as file:
            return file.read().splitlines()

    def sources(self):
        """C++ files of our own."""
        return [f for f in self.files
                if f.endswith((".cc", ".h", ".cu", ".cuh")) and f.split("/")[0] in FOLDERS]

    def includes(self, path):
        """(line number, included path) pairs."""
        found = ((n, _INCLUDE.match(line)) for n, line in enumerate(self.lines(path), 1))
        return [(n, match.group(1)) for n, match in found if match]

    def rules(self, package):
        """The calls in the package's BUILD file as {keyword: set of the strings in it}."""
        build = os.path.join(package, "BUILD")
        if build not in self.files:
            return []
        calls = []
        for node in ast.walk(ast.parse("\n".join(self.lines(build)))):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
                call = {k.arg: {c.value for c in ast.walk(k.value) if isinstance(c, ast.Constant)}
                        for k in node.keywords if k.arg}
                calls.append({"rule": node.func.id, "line": node.lineno,
                              **_defaults(node.func.id, call), **call})
        return calls

    def plugins(self):
        """{folder: names} of the folders that call plugin_library."""
        found = {}
        for build in self.files:
            if os.path.basename(build) == "BUILD" and build.split("/")[0] in FOLDERS:
                folder = os.path.dirname(build)
                names = {n for call in self.rules(folder) if call["rule"] == "plugin_library"
                         for n in call.get("name", ())}
                if names:
                    found[folder] = names
        return found


def include_directions(tree):
    problems = []
    for path in tree.sources():
        top = path.split("/")[0]
        if top in ASSEMBLERS:
            allowed = set(FOLDERS) - set(ASSEMBLERS[ASSEMBLERS.index(top) + 1:])
        else:
            scope = max((s for s in MAY_INCLUDE if path.startswith(s + "/")), key=len)
            allowed = MAY_INCLUDE[scope] | {top}
        for line, included in tree.includes(path):
            other = included.split("/")[0]
            if "/" in included and other in FOLDERS and other not in allowed:
                problems.append("%s:%d: %s/ may not include %s; it may include %s" % (
                    path, line, top, included, ", ".join(sorted(allowed))))
    return problems


def room_directions(tree):
    problems = []
    for path in tree.sources():
        parts = path.split("/")
        if parts[0] != "experiments" or len(parts) < 3:
            continue
        if parts[1] not in ROOMS:
            problems.append("%s:1: experiments/%s is no room of rules.py (ROOMS)" % (path, parts[1]))
            continue
        below = ROOMS[:ROOMS.index(parts[1]) + 1]
        for line, included in tree.includes(path):
            other = included.split("/")
            if other[0] == "experiments" and (len(other) < 3 or other[1] not in below):
                problems.append("%s:%d: experiments/%s may not include %s; it may include %s" % (
                    path, line, parts[1], included, ", ".join(below)))
    return problems


def torch_only_in_models(tree):
    return ["%s:%d: only models/ may include LibTorch (%s); go through models/model.h" % (
        path, line, included)
            for path in tree.sources() if not path.startswith("models/")
            for line, included in tree.includes(path) if included.startswith(TORCH)]


_READS_MESSAGE = re.compile(
    r"\b(?:StrContains|StartsWith|EndsWith|Consume\w+fix)\(\s*[\w.()>&-]*message\(\)[^;]*"
    r'|message\(\)(?:\.r?find\(|\s*[=!]=\s*")[^;]*')
# The words of protobuf, Python and Slurm, which give no other sign.
_FOREIGN_WORDS = ("Integer out of range", "FileNotFoundError", "Invalid job id")
_TEST_CODE = re.compile(r"^tests/|/testing/|_test\.|_testutil\.|_conformance|/skip_without_")


def no_branch_on_wording(tree):
    texts = {path: "\n".join(tree.lines(path))
             for path in tree.sources() if not _TEST_CODE.search(path)}
    return ["%s:%d: depends on the wording of a message; use a status code or a payload" % (
        path, text.count("\n", 0, found.start()) + 1)
            for path, text in texts.items() for found in _READS_MESSAGE.finditer(text)
            if found.group().partition('"')[2].partition('"')[0] not in _FOREIGN_WORDS]


def no_debug_text(tree):
    """pip's protobuf makes this text unparsable on purpose, and CI has Debian's, which does not."""
    return ["%s:%d: DebugString differs between versions of protobuf; use TextFormat" % (path, line)
            for path in tree.sources() for line, text in enumerate(tree.lines(path), 1)
            if "DebugString(" in text
            and (not _TEST_CODE.search(path) or re.search(r"\b(EXPECT|ASSERT)_EQ", text))]


_DEPLOYMENT = "experiments/fault_tolerance/deployment."
_TRAIN = "experiments/commands/train_command."
# What tells a site from a shared directory -> who may name it, besides the deployment.
_SIGNS_OF_A_SITE = {
    r"SiteFolder|ReadSite|OpenSiteStore|OpenStoreOfAllSites|OpenDirectoryStore": (),
    r"BecomeSite|InSharedDirectory": (_TRAIN,),
    # To these, --site is one of several launchers.
    r"kSiteLauncher": tuple("experiments/launch/%s." % n for n in ("launch", "jobs", "run_place")),
}


def deployment_decided_once(tree):
    scope = ("experiments/fault_tolerance/", "experiments/launch/", "experiments/training/", _TRAIN)
    return ["%s:%d: %s tells a site from a shared directory; ask the Deployment" % (path, line, name)
            for path in tree.sources() if path.startswith(scope) and not _TEST_CODE.search(path)
            for signs, owners in _SIGNS_OF_A_SITE.items()
            if not path.startswith((_DEPLOYMENT, *owners))
            for line, text in enumerate(tree.lines(path), 1)
            for name in re.findall(r"\b(?:%s)\b" % signs, text)]


def external_labels(tree):
    problems = []
    for path in tree.files:
        name = os.path.basename(path)
        if path.startswith("third_party/") or not (name == "BUILD" or name.endswith(".bzl")):
            continue
        for line, text in enumerate(tree.lines(path), 1):
            for label in _EXTERNAL.findall(text):
                if not _EXTERNAL_OK.match(label):
                    problems.append("%s:%d: %s belongs behind a target of //third_party" % (
                        path, line, label))
    return problems


def _has_label(strings, label):
    """Whether the label is there, or any of its package where the label names only that."""
    if ":" in label:
        return label in strings
    return any(isinstance(s, str) and (s == label or s.startswith(label + ":")) for s in strings)


def third_party_deps(tree):
    problems = []
    for path in tree.sources():
        package, name = os.path.split(path)
        while package and os.path.join(package, "BUILD") not in tree.files:
            package, parent = os.path.split(package)
            name = os.path.join(parent, name)
        deps = _deps_of(tree.rules(package), name)
        if deps is None:
            problems.append("%s:1: no target in %s/BUILD has this file" % (path, package))
            continue
        for line, included in tree.includes(path):
            label = next((l for p, l in LIBRARIES.items() if included.startswith(p)), None)
            if label and not _has_label(deps, label):
                problems.append('%s:%d: %s needs "%s" in the deps of its target in %s/BUILD' % (
                    path, line, included, label, package))
    return problems


def _deps_of(calls, file):
    """Strings in the deps of all rules that compile `file`; None if there is no such rule."""
    found = None
    for call in calls:
        files = set().union(*(call.get(k, set()) for k in (
            "srcs", "hdrs", "textual_hdrs", "linkstamp", "cuda_srcs")))
        deps = set().union(*(call.get(k, set()) for k in ("deps", "interface", "main", "always")))
        if call["rule"] in ("cuda_library", "cuda_kernels") or "cuda_srcs" in call:
            deps = deps | {"//third_party/cuda"}
        if file in files:
            found = (found or set()) | deps
        if call["rule"] == "plugin_library" and file in {
                "%s_test.cc" % name for name in call.get("name", ())}:
            test_deps = call.get("test_deps", set()) | {"//third_party/gtest:gtest_main"}
            found = (found or set()) | deps | test_deps
    return found


def plugins_stand_alone(tree):
    """A plug-in's header is for its own folder, and for tests/, which compares plug-ins."""
    plugins = tree.plugins()
    problems = []
    for path in tree.sources():
        for line, included in tree.includes(path):
            folder = os.path.dirname(included)
            if folder in plugins and not path.startswith(("tests/", folder + "/")):
                problems.append("%s:%d: %s belongs to a plug-in; include its interface" % (
                    path, line, included))
    return problems


def plugin_folders_complete(tree):
    problems = []
    for folder, names in sorted(tree.plugins().items()):
        for needed in ["README.md"] + ["%s_test.cc" % name for name in sorted(names)]:
            if os.path.join(folder, needed) not in tree.files:
                problems.append("%s/BUILD:1: a plug-in's folder needs %s" % (folder, needed))
    return problems


def tour(tree, path="docs/architecture.md", longest=20):
    """The guided tour leads from file to file: each is included by one before it, or is the plug-in
    behind an interface that one before it includes."""
    stops = [(n, stop) for n, line in enumerate(tree.lines(path), 1)
             for stop in re.findall(r"^\d+\. `([\w/]+)` ", line)]
    problems = []
    seen = set()
    for line, stop in stops:
        files = [f for f in (stop + ".h", stop + ".cc") if f in tree.files]
        included = {i for f in files for _, i in tree.includes(f)}
        interfaces = {i for i in included & seen if stop.startswith(os.path.dirname(i) + "/")}
        if not files:
            problems.append("%s:%d: there is no %s.h" % (path, line, stop))
        elif seen and stop + ".h" not in seen and not interfaces:
            problems.append("%s:%d: nothing before it leads to %s" % (path, line, stop))
        seen |= included | set(files)
    if not 0 < len(stops) <= longest:
        problems.append("%s:1: the tour has %d stops; at most %d are fine" % (
            path, len(stops), longest))
    return problems


def packages_listed(tree):
    """What the build asks of Debian must be in the list that ./bazelw installs."""
    listed = {line.split("#")[0].strip() for line in tree.lines("third_party/debian-packages.txt")}
    asked = re.compile(r'^\s*(?:package|_PACKAGE) = "([^"]*)"')
    problems = []
    for path in tree.files:
        if path.startswith("third_party/") and path.endswith(".bzl"):
            for line, text in enumerate(tree.lines(path), 1):
                for package in (asked.findall(text) or [""])[0].split():
                    if package not in listed:
                        problems.append("%s:%d: %s is not in third_party/debian-packages.txt" % (
                            path, line, package))
    return problems
