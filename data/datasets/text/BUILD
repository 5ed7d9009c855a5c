load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "text",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
    ],
    deps = [
        ":tokenize",
        "//core:state",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:plain_text",
        "//data:data_directory",
        "//data:prepared",
        "//data:token_windows",
        "//data/formats:gzip_reader",
        "//data/formats:sentencepiece",
    ],
)

starling_library(name = "tokenize", deps = ["//core/files:plain_text"])

starling_test(name = "tokenize_test", deps = [":tokenize"])
