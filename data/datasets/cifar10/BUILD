load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "cifar10",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//data:data_directory",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
    ],
    deps = ["//data:cifar_images"],
)
