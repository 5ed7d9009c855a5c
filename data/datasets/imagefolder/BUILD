load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "imagefolder",
    interface = "//data:dataset",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//data/formats/image",
        "//data/formats/image:decode",
        "//data/formats/image:image_testutil",
        "//data/formats/image:resize",
        "//data/testing:dataset_conformance",
        "//third_party/gtest",
        "//third_party/png",
    ],
    deps = [
        ":image_tree",
        "//core:state",
        "//core:status",
        "//core/files:file_io",
        "//core/random",
        "//data:data_directory",
        "//data/formats/image:crop",
        "//data/formats/image:decode",
        "//data/formats/image:resize",
    ],
)

starling_library(
    name = "image_tree",
    deps = [
        "//core:state",
        "//core:status",
        "//core/files:file_io",
        "//core/files:plain_text",
        "//data/formats/image:decode",
    ],
)

starling_test(
    name = "image_tree_test",
    deps = [":image_tree", "//core/files:test_files", "//data/testing:idx_testutil"],
)
