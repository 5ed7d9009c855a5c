load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

exports_files(["plugins.bzl"])

starling_library(
    name = "model",
    visibility = ["//visibility:public"],
    deps = [
        "//core:buffer",
        "//core:clock",
        "//core:dealt_units",
        "//core:layout",
        "//core:least_squares",
        "//core:state",
        "//core:status",
        "//data:dataset",
    ],
)

starling_test(
    name = "model_test",
    deps = [
        ":model",
        "//core:registry",
        "//core/config:plugin_ref_cc_proto",
        "//third_party/protobuf",
    ],
)

starling_library(name = "fixed_state", srcs = [])

starling_library(
    name = "classification",
    visibility = ["//visibility:public"],
    deps = ["//data:dataset"],
)

starling_test(
    name = "classification_test",
    deps = [":classification", "//core:buffer", "//data:dataset"],
)

starling_library(
    name = "beam_search",
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog"],
)

starling_test(name = "beam_search_test", deps = [":beam_search", "//core/random"])

starling_library(name = "versions")

starling_library(
    name = "language",
    visibility = ["//visibility:public"],
    deps = ["//core:buffer", "//data:dataset"],
)

starling_test(name = "language_test", deps = [":language", "//models/testing:model_testutil"])

starling_library(
    name = "foreign_weights",
    deps = ["//core:buffer", "//core:layout", "//core/files:safetensors"],
)

starling_test(
    name = "foreign_weights_test",
    deps = [
        ":foreign_weights",
        "//core:buffer",
        "//core:layout",
        "//core/files:safetensors",
    ],
)

starling_library(
    name = "starting_weights",
    deps = [
        ":exported_types",
        ":foreign_weights",
        ":model",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//core/device:host_state",
        "//core/files:file_io",
        "//core/files:safetensors",
        "//core/files:safetensors_parts",
        "//core/ops",
    ],
)

starling_test(
    name = "starting_weights_test",
    deps = [
        ":starting_weights",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/files:safetensors",
        "//core/files:safetensors_parts",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "exported_types",
    deps = ["//core:buffer", "//core/files:safetensors", "//core/ops"],
)

starling_library(
    name = "plain_module",
    deps = [
        ":model",
        "//core/config:plugin_ref_cc_proto",
        "//core/files:safetensors",
        "//data:dataset",
    ],
)

starling_library(name = "model_size", deps = [":model", "//core/memory:fit"])

starling_library(name = "model_wrapper", srcs = [], deps = [":model"])

starling_library(name = "predictions", deps = [":classification", "//core:buffer"])

starling_library(name = "user_metric", deps = [":model", ":predictions", "//core:status"])
