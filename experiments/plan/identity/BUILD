load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//python:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "file_fingerprint",
    deps = [
        "//core:state",
        "//core/files:mapped_file",
        "//core/files:python_sources",
        "//core/files:safetensors_parts",
    ],
)

starling_library(
    name = "fingerprints",
    deps = [
        ":file_fingerprint",
        "//core/config:paths",
        "//core/files:file_io",
        "//data:dataset",
        "//data:partition",
        "//experiments/plan:experiment_cc_proto",
    ],
)

starling_test(
    name = "fingerprints_test",
    deps = [
        ":file_fingerprint",
        ":fingerprints",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:test_files",
        "//data/datasets/no_data",
        "//topology/from_file",
    ],
)

starling_library(
    name = "identity",
    deps = [
        "//core:status",
        "//core/config:paths",
        "//experiments/plan:bucket_size",
        "//experiments/plan:experiment_cc_proto",
        "//third_party/protobuf",
    ],
)

starling_test(name = "identity_test", deps = [":identity"])
