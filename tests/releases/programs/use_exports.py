"""Writes a package that uses every label and header of some exports.txt.

    use_exports.py PACKAGE EXPORTS...

The plug-in `headers` includes the headers and imports the messages. The plug-in `labels` depends on
all labels and is only analysed.
"""

import pathlib
import sys

# These need Highway's dispatch, or LibTorch, whose headers take a minute to compile.
NOT_COMPILED = "-inl.h"
NEEDS_TORCH = ("//core/python", "//models/torch")

# Label prefix -> source, the first match winning. Some test helpers cannot share a file with other
# headers: the functions Place and Train hide types, and starling::testing hides GoogleTest.
SOURCES = {
    "//cluster/pipeline": "pipeline.cc",
    "//cluster": "configs.cc",
    "//core/run": "configs.cc",
    "//experiments": "configs.cc",
    "//": "headers.cc",
}

BUILD = """load("@starling//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "headers",
    testonly = True,
    srcs = glob(["*.cc"]),
    interface = "@starling//core:buffer",
    proto = "headers.proto",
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


def is_proto(label: str) -> bool:
    return label.endswith("_proto") and not label.endswith("_cc_proto")


def external(labels: list[str]) -> list[str]:
    return ["@starling" + label for label in labels if label not in IMPLIED]


def main(folder: str, *exports: str) -> None:
    headers: dict[str, list[str]] = {}
    for file in exports:
        for line in pathlib.Path(file).read_text(encoding="utf-8").splitlines():
            label, *rest = line.split()
            headers[label] = sorted({*headers.get(label, ()), *rest})
    protos = [label for label in headers if is_proto(label)]
    libraries = [label for label in headers if not is_proto(label)]
    compiled = [
        label for label in libraries if headers[label] and not label.startswith(NEEDS_TORCH)
    ]
    sources = dict.fromkeys(SOURCES.values(), "")
    sources["configs.cc"] = f'#include "{folder}/headers.pb.h"\n'
    for label in compiled:
        for header in headers[label]:
            if not header.endswith(NOT_COMPILED):
                source = next(name for start, name in SOURCES.items() if label.startswith(start))
                sources[source] += f'#include "{header}"\n'
    imports = [
        f'import "{label[2:].removesuffix("_proto").replace(":", "/")}.proto";\n'
        for label in protos
        if not label.startswith("//third_party/")
    ]
    files = {
        "BUILD": BUILD.format(
            protos=external(protos), compiled=external(compiled), libraries=external(libraries)
        ),
        **sources,
        "headers.proto": "".join(['syntax = "proto3";\n', *imports]),
    }
    package = pathlib.Path(folder)
    package.mkdir()
    for name, text in files.items():
        (package / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
