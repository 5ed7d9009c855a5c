load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "cifar100",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//core/files:test_files",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
    ],
    deps = ["//data:cifar_images"],
)
