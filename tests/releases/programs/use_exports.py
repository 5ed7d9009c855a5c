"""Writes packages that use every label, header and declaration of the releases.

    use_exports.py

Each release's probe.txt has lines `#include "HEADER"`, each followed by statements that use what
that header declared. They become the sources of the targets `probe`, and those in the folder plain.
The targets `labels` depend on all labels of exports.txt, and are only analysed.
"""

import pathlib
from collections.abc import Iterable

HERE = pathlib.Path(__file__).resolve().parent
# Oldest first. The first exported everything; each later one lists what it added to the second.
RELEASES = ["4f9cbba", "09275f9", "0f58983e", "36e5f7e9", "d77703c9", "49ad9885", "8211d3ee"]

# Label prefix -> source, the first match winning. Some headers cannot share a file with others: the
# functions Place and Train hide types, starling::testing hides GoogleTest, LibTorch has a CHECK of
# its own, and update rules compile either for the CPU or for a GPU.
SOURCES = {
    "//cluster/pipeline": "pipeline",
    "//cluster": "configs",
    "//core/device/cuda": "cuda",
    "//core/python": "torch",
    "//core/run": "configs",
    "//experiments": "configs",
    "//models/torch": "torch",
    "//": "headers",
}
# check.sh compiles these without Bazel, which would first precompile LibTorch's headers, and has no
# public label for the CPU emulation of CUDA.
WITHOUT_BAZEL = ("cuda", "torch")
NEEDS_NVCC = "//core/device/cuda:launch"

BUILD = """load("@starling//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "probe",
    testonly = True,
    srcs = glob(["*.cc"]),
    interface = "@starling//core:buffer",
    proto = "probe.proto",
    proto_deps = {protos},
    deps = {compiled},
)

plugin_library(
    name = "labels",
    testonly = True,
    srcs = ["labels.cc"],
    interface = "@starling//core:buffer",
    deps = {libraries},
)
"""

# plugin_library adds these itself, and Bazel refuses a label that is listed twice.
IMPLIED = {
    "//core:buffer",
    "//core:registry",
    "//core/config:options_proto",
    "//core/config:plugin_ref_proto",
    "//third_party/absl:absl",
    "//third_party/protobuf:any_proto",
}

Exports = dict[str, list[str]]  # label -> headers
Probe = dict[str, dict[str, str]]  # header -> statement -> its place, as #line takes it


def exports(releases: Iterable[str]) -> Exports:
    headers: Exports = {}
    for release in releases:
        for line in (HERE / release / "exports.txt").read_text(encoding="utf-8").splitlines():
            label, *rest = line.split()
            headers[label] = sorted({*headers.get(label, ()), *rest})
    return headers


def probes(releases: Iterable[str]) -> Probe:
    probe: Probe = {}
    for release in releases:
        lines = (HERE / release / "probe.txt").read_text(encoding="utf-8").splitlines()
        for number, line in enumerate(lines, 1):
            if line.startswith("#include"):
                statements = probe.setdefault(line.split('"')[1], {})
            elif not line.startswith("//"):
                statements[line] = f'{number} "{release}/probe.txt"'
    return probe


def without_losses(probe: Probe) -> Probe:
    """Removes the statements that lost.txt names by their beginning."""
    for start in (HERE / "lost.txt").read_text(encoding="utf-8").splitlines():
        if start and not start.startswith("//"):
            found = [(h, use) for h, uses in probe.items() for use in uses if use.startswith(start)]
            if not found:
                raise ValueError(f"no statement of {RELEASES[0]} begins with {start}")
            for header, use in found:
                del probe[header][use]
    return probe


def by_source(exported: Exports) -> dict[str, Exports]:
    groups: dict[str, Exports] = {}
    for label, headers in exported.items():
        if headers:
            name = next(name for start, name in SOURCES.items() if label.startswith(start))
            groups.setdefault(name, {})[label] = headers
    return groups


def headers_of(exported: Exports) -> list[str]:
    return list(dict.fromkeys(header for headers in exported.values() for header in headers))


def source(headers: list[str], probe: Probe) -> str:
    """Returns a translation unit. Nothing calls its functions, so no code is generated for them."""
    lines = ["#define HWY_COMPILE_ONLY_STATIC", *(f'#include "{header}"' for header in headers)]
    lines += [(HERE / "probe_prelude.txt").read_text(encoding="utf-8"), "namespace starling {"]
    for header in headers:
        for statement, place in probe.get(header, {}).items():
            lines += [f"#line {place}", f"inline void Probe{len(lines)}() {{ {statement} }}"]
    return "\n".join([*lines, "}\n"])


def is_proto(label: str) -> bool:
    return label.endswith("_proto") and not label.endswith("_cc_proto")


def external(labels: Iterable[str]) -> list[str]:
    return ["@starling" + label for label in labels if label not in IMPLIED]


def write(package: str, files: dict[str, str]) -> None:
    pathlib.Path(package).mkdir()
    for name, text in files.items():
        pathlib.Path(package, name).write_text(text, encoding="utf-8")


def write_plugin(package: str, exported: Exports, probe: Probe) -> None:
    groups = {k: v for k, v in by_source(exported).items() if k not in WITHOUT_BAZEL}
    protos = [label for label in exported if is_proto(label)]
    files = {f"{name}.cc": source(headers_of(group), probe) for name, group in groups.items()}
    files["configs.cc"] = f'#include "{package}/probe.pb.h"\n' + files["configs.cc"]
    files["probe.proto"] = 'syntax = "proto3";\n' + "".join(
        f'import "{label[2:].removesuffix("_proto").replace(":", "/")}.proto";\n'
        for label in protos
        if not label.startswith("//third_party/")
    )
    files["BUILD"] = BUILD.format(
        protos=external(protos),
        compiled=external(label for group in groups.values() for label in group),
        libraries=external(label for label in exported if label not in {*protos, NEEDS_NVCC}),
    )
    write(package, files)


def main() -> None:
    # The labels of the first stand alone, so that those that replace them cannot make up for a gap.
    write_plugin("first", exports(RELEASES[:1]), without_losses(probes(RELEASES[:1])))
    write_plugin("later", exports(RELEASES[1:]), probes(RELEASES[1:]))
    groups, probe = by_source(exports(RELEASES)), probes(RELEASES)
    files = {f"{name}.cc": source(headers_of(groups[name]), probe) for name in WITHOUT_BAZEL}
    write("plain", files | {"rules.cc": source(["comm/processes/meeting_rules.h"], probe)})


if __name__ == "__main__":
    main()
