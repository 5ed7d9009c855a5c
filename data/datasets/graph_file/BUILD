load("//core:library.bzl", "starling_library")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "graph_file",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//core/files:test_files",
        "//data:graph",
        "//data/testing:dataset_conformance",
        "//data/testing:graph_conformance",
        "//data/testing:idx_testutil",
        "//data/testing:npy_testutil",
        "//third_party/gtest",
    ],
    deps = [
        ":graph_arrays",
        ":graph_tables",
        ":node_arrays",
        "//core:buffer",
        "//core:status",
        "//core/files:safetensors",
        "//data:data_directory",
        "//data/graphs:adjacency",
        "//data/graphs:graph_dataset",
    ],
)

starling_library(
    name = "graph_arrays",
    deps = [
        "//core:status",
        "//core/files:safetensors",
        "//data/formats:array_store",
        "//data/formats:npy",
    ],
)

starling_library(
    name = "node_arrays",
    deps = ["//core:buffer", "//core:status", "//core/files:safetensors"],
)

starling_library(
    name = "graph_tables",
    deps = [
        "//core:status",
        "//core/files:mapped_file",
        "//core/files:table",
        "//data/graphs:adjacency",
        "//data/graphs:graph_dataset",
    ],
)

cc_binary(
    name = "graph_file_benchmark",
    srcs = ["graph_file_benchmark.cc"],
    tags = ["benchmark", "manual"],
    deps = [
        ":graph_file",
        ":graph_file_cc_proto",
        "//core:registry",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//data:dataset",
        "//data:graph",
        "//third_party/absl",
    ],
)
