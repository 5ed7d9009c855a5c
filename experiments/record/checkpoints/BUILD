load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "checkpoint_directory",
    deps = [
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:safetensors",
        "//core/files:safetensors_parts",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:format_version",
        "//experiments/record:fingerprint_fields",
        "//third_party/glog",
    ],
)

starling_test(
    name = "checkpoint_directory_test",
    deps = [
        ":checkpoint_directory",
        ":go_back",
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "average_of_files",
    deps = ["//core:buffer", "//core:status", "//core/files:safetensors", "//core/ops"],
)

starling_library(
    name = "stored_model",
    deps = [
        ":average_of_files",
        ":checkpoint_directory",
        "//core:buffer",
        "//core:status",
        "//core/files:safetensors",
        "//core/files:safetensors_parts",
        "//models:model",
    ],
)

starling_library(
    name = "find_weights",
    deps = [
        ":checkpoint_directory",
        ":stored_model",
        "//core:status",
        "//core/files:safetensors_parts",
        "//experiments/plan/migration:format",
    ],
)

starling_test(
    name = "find_weights_test",
    deps = [
        ":checkpoint_directory",
        ":find_weights",
        "//core:status",
        "//core/files:file_io",
        "//core/files:safetensors",
        "//core/files:safetensors_parts",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "saved_step",
    deps = [":checkpoint_directory", "//core:status", "//core/files:file_io", "//third_party/glog"],
)

starling_library(
    name = "checkpoint_marks",
    deps = [":checkpoint_directory", "//core/files:checksum"],
)

starling_library(
    name = "go_back",
    deps = [
        ":checkpoint_directory",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//experiments/plan/migration:format",
        "//experiments/record:record_files",
    ],
)
