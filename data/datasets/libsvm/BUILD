load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "libsvm",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//core/files:test_files",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
    ],
    deps = [
        "//core:state",
        "//core:status",
        "//core/files:plain_text",
        "//data:data_directory",
        "//data/formats:growing_array",
        "//data/formats:gzip_reader",
    ],
)
