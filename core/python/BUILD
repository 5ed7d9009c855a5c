load("//core:library.bzl", "embedded_texts", "starling_library", "starling_test")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "error_payloads", srcs = [])

starling_library(
    name = "find_python",
    linkopts = ["-ldl"],
    deps = [":sources", "//core:installed", "//core:status", "//core:subprocess"],
)

starling_library(
    name = "part_names",
    deps = ["//core:plugin_table", "//core/config:plugin_ref_cc_proto", "//core/config:resolve"],
)

filegroup(
    name = "modules",
    srcs = [
        "generators.py",
        "helpers.py",
        "libraries.py",
        "packages.py",
        "probe.py",
        "recording.py",
        "trust.py",
    ],
    visibility = ["//python/release_tests:__pkg__"],
)

embedded_texts(
    name = "sources",
    srcs = [":modules"],
    below = "python",
    function = "InterpreterInPython",
    header = "core/python/sources.h",
)

starling_library(name = "sources", deps = ["//third_party/glog"])

# The tag is for the sanitizers, which do not know Python's memory.
starling_library(
    name = "interpreter",
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    visibility = ["//visibility:public"],
    deps = [
        ":error_payloads",
        ":find_python",
        ":loaded_modules",
        ":sources",
        ":warm_up",
        "//core:status",
        "//core/files:file_io",
        "//third_party/pybind11",
    ],
)

starling_library(
    name = "skip_without_torch",
    testonly = True,
    hdrs = [],
    alwayslink = True,
    deps = [":find_python", "//third_party/gtest"],
)

starling_test(
    name = "interpreter_test",
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":error_payloads",
        ":interpreter",
        ":skip_without_torch",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//third_party/pybind11",
    ],
)

starling_library(name = "warm_up")

starling_library(name = "loaded_modules")

starling_library(
    name = "part_arguments",
    deps = [
        ":part_names",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "part_arguments_test",
    deps = [":part_arguments"],
)
