load("//core:library.bzl", "embedded_texts", "starling_library")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/pybind11:python_only.bzl", "with_python")

filegroup(
    name = "modules",
    srcs = [
        "attributes.py",
        "calls.py",
        "cuts.py",
        "modules.py",
        "plain.py",
        "pretrained.py",
        "splitting.py",
        "stacked.py",
        "stages.py",
        "tracing.py",
    ],
    visibility = ["//python/release_tests:__pkg__"],
)

embedded_texts(
    name = "sources",
    srcs = [":modules"],
    below = "python",
    function = "ModelInPython",
    header = "models/python/sources.h",
)

starling_library(name = "sources")

# Without Python it only says what it needs.
plugin_library(
    name = "python",
    srcs = select({
        "//third_party/pybind11:is_there": [
            "plain_module.cc",
            "python.cc",
            "python_net.cc",
            "python_net.h",
            "python_stack.cc",
            "python_stages.cc",
            "python_tensors.cc",
            "python_tensors.h",
            "python_user.h",
            "users_file.cc",
            "users_file.h",
        ],
        "//conditions:default": ["absent.cc"],
    }),
    interface = "//models:model",
    proto_deps = ["//core/config:path_proto"],
    tags = ["torch"],
    test_deps = [
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//core/python:interpreter",  # without which there is nothing to test
        "//core/python:skip_without_torch",
        "//data:dataset",
        "//models:model",
        "//models/testing:model_conformance",
        "//models/testing:model_testutil",
        "//models/testing:stages",
    ],
    test_main = "//core:cpu_level_test_main",
    deps = [
        ":sources",
        "//core:state",
        "//core:status",
        "//models:plain_module",
        "//models/torch:op_watch",
        "//models/torch:reductions",
        "//models/torch:shared_tensors",
        "//models/torch:stacked_tensors",
        "//models/torch:tensors",
        "//models/torch:threads",
        "//models/torch:torch_device",
        "//models/torch:torch_model",
        "//models/torch:user_net",
        "//third_party/torch",
    ] + with_python([
        "//core/python:interpreter",
        "//core/python:warm_up",
        "//third_party/pybind11",
        "//third_party/pybind11:torch_python",
    ]),
)

exports_files(
    ["zoo.py"],
    visibility = ["//tests:__pkg__"],
)
