load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "tensor_file",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//core:buffer",
        "//core:status",
        "//core/config:paths",
        "//core/config:plugin_ref_cc_proto",
        "//core/files:safetensors",
        "//core/files:test_files",
        "//data/testing:dataset_conformance",
        "//data/testing:idx_testutil",
        "//data/testing:npy_testutil",
        "//third_party/gtest",
    ],
    deps = [
        ":columns",
        ":groups",
        ":holdout",
        "//core:state",
        "//core:status",
        "//core/files:file_io",
        "//data:group_notes",
        "//data:group_numbers",
        "//data:group_splits",
        "//data/formats:array_store",
    ],
)

starling_library(
    name = "columns",
    deps = [
        ":labels",
        ":tensor_file_cc_proto",
        "//core:buffer",
        "//core:status",
        "//data:dataset",
        "//data/formats:array_store",
    ],
)

starling_library(
    name = "holdout",
    deps = [
        ":columns",
        ":stratified",
        ":tensor_file_cc_proto",
        "//data:class_coverage",
        "//data:dataset",
        "//data:group_splits",
    ],
)

starling_library(name = "stratified")

starling_library(name = "labels", deps = ["//core:buffer", "//core/files:safetensors"])

starling_test(name = "labels_test", deps = [":labels", "//core:buffer", "//core/files:safetensors"])

starling_library(name = "groups", deps = [":labels", "//core:status", "//data/formats:array_store"])

starling_test(
    name = "groups_test",
    deps = [
        ":groups",
        "//core/files:test_files",
        "//data/formats:array_store",
        "//data/testing:idx_testutil",
        "//data/testing:npy_testutil",
    ],
)
