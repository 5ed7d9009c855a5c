load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "size_skew",
    interface = "//data:partition",
    test_deps = [
        "//core/config:plugin_ref_cc_proto",
        "//data/testing:partition_conformance",
        "//third_party/gtest",
    ],
    deps = ["//core/random"],
)
