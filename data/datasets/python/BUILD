load("//core:library.bzl", "embedded_texts", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/pybind11:python_only.bzl", "with_python")

embedded_texts(
    name = "examples",
    srcs = ["batches.py", "class_names.py", "examples.py", "sources.py", "splits.py", "survey.py"],
    below = "python",
    function = "ExamplesInPython",
    header = "data/datasets/python/examples.h",
)

starling_library(name = "examples")

starling_library(name = "validation_cut", deps = ["//core/random"])

starling_test(name = "validation_cut_test", deps = [":validation_cut"])

# Without Python it only says what it needs.
plugin_library(
    name = "python",
    srcs = select({
        "//third_party/pybind11:is_there": ["python.cc"],
        "//conditions:default": ["absent.cc"],
    }),
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    tags = ["torch"],
    test_deps = [
        "//core:buffer",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//core/python:interpreter",  # without which there is nothing to test
        "//core/python:skip_without_torch",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
    ],
    deps = [
        ":examples",
        ":tensor_rows",
        ":validation_cut",
        "//core:state",
        "//core:status",
        "//core/random",
        "//data:group_notes",
        "//data:group_numbers",
        "//data:group_splits",
    ] + with_python([
        "//core/python:interpreter",
        "//core/python:warm_up",
        "//third_party/pybind11",
    ]),
)

starling_library(name = "tensor_rows", srcs = [], deps = ["//data:dataset"])
