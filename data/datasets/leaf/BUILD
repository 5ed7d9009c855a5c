load("//core:library.bzl", "starling_library")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "leaf",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//core/files:test_files",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
    ],
    deps = [
        ":leaf_files",
        "//core:state",
        "//core:status",
        "//data:data_directory",
        "//data:group_notes",
        "//data:group_splits",
    ],
)

starling_library(
    name = "leaf_files",
    deps = [
        "//core:status",
        "//core/files:plain_text",
        "//data/formats:growing_array",
        "//data/formats:gzip_reader",
        "//third_party/nlohmann_json",
    ],
)
