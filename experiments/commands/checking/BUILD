load("//core:library.bzl", "starling_library")

starling_library(name = "failure_text")

# Only programs with the verb link this, and none of those has GoogleTest's main.
starling_library(
    name = "suites",
    copts = ["-O1"],
    deps = [
        ":failure_text",
        "//comm/testing:compressor_suite",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//core/python:part_names",
        "//optim:disagreement",
        "//optim/testing:algorithm_suite",
        "//third_party/gtest",
        "//topology:world",
        "//topology/testing:make_topology",
        "//topology/testing:suite",
    ],
)

starling_library(
    name = "check_command",
    hdrs = [],
    visibility = ["//visibility:public"],
    deps = [
        ":suites",
        "//comm:compressor",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:json",
        "//core/python:part_names",
        "//experiments/commands",
        "//experiments/record:record_files",
        "//optim:algorithm",
        "//third_party/protobuf",
        "//topology",
    ],
    alwayslink = True,
)
