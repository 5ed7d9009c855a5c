load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "fashion_mnist",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//data/testing:dataset_conformance",
        "//data/testing:idx_testutil",
        "//third_party/gtest",
    ],
    deps = [
        "//core:installed",
        "//core:state",
        "//core:status",
        "//data:data_directory",
        "//data/formats:idx",
    ],
)
