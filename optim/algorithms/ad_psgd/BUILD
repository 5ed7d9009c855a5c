load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "ad_psgd",
    srcs = ["ad_psgd.cc", "request_line.cc", "request_line.h"],
    interface = "//optim:algorithm",
    test_deps = [
        "//comm:backend",
        "//comm/backends/sim",
        "//core:create_from_text",
        "//core:status",
        "//core:test_sample",
        "//core/files:file_io",
        "//core/random",
        "//optim:membership",
        "//optim:take_step",
        "//optim/algorithms/gossip",
        "//optim/optimizers/sgd",
        "//optim/testing:algorithm_conformance",
        "//optim/testing:algorithm_testing",
        "//topology",
        "//topology:graph",
    ],
    deps = [
        "//comm:communicator",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
        "//optim:algorithm_base",
        "//topology/analysis",
    ],
)
