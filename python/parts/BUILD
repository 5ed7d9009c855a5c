# The algorithm, topology, compressor and partition "python". They are in no plugins.bzl, because the
# tests that try every plug-in have no Python file to give them.
load("//core:library.bzl", "starling_library", "starling_proto")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")

package(default_visibility = ["//python:__subpackages__"])

starling_proto(
    name = "part",
    deps = [
        "//core/config:options_proto",
        "//core/config:path_proto",
    ],
)

starling_library(
    name = "parts",
    srcs = [
        "algorithm.cc",
        "compressor.cc",
        "part.cc",
        "topology.cc",
    ],
    hdrs = ["part.h"],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":part_cc_proto",
        "//comm:compressor",
        "//comm:streams",
        "//comm/compressors:messages",
        "//core:buffer",
        "//core:registry",
        "//core:status",
        "//core/device",
        "//core/device:extensions",
        "//core/ops",
        "//core/python:interpreter",
        "//core/python:part_names",
        "//core/random",
        "//optim:algorithm",
        "//optim:algorithm_base",
        "//optim:buffer_weights",
        "//optim:exact_average",
        "//optim:gatherer",
        "//optim:mixer",
        "//optim:round_conditions",
        "//optim:server_state",
        "//third_party/pybind11",
        "//topology",
        "//topology:world",
        "//topology/analysis",
        "//topology/analysis:missed_peers",
    ],
    alwayslink = True,
)

starling_library(
    name = "partition",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":parts",
        "//core:registry",
        "//core:status",
        "//core/random",
        "//data:partition",
    ],
    alwayslink = True,
)

starling_library(
    name = "absent",
    hdrs = [],
    deps = ["//core:plugin_table"],
    alwayslink = True,
)

starling_library(
    name = "metric",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        "//core:status",
        "//core/python:interpreter",
        "//models:predictions",
        "//models:user_metric",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)
