load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "dtfm",
    interface = "//cluster/pipeline:placement",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//cluster/pipeline:placement_cost",
        "//cluster/pipeline/testing:placement_conformance",
        "//cluster/pipeline/testing:published_networks",
        "//core:test_sample",
        "//core/random",
    ],
    deps = ["//cluster/pipeline:placement_cost", "//core:status", "//core/random"],
)
