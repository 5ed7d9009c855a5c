load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_proto(name = "parts")

starling_library(
    name = "description",
    deps = [
        ":parts_cc_proto",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//data:dataset",
    ],
)

starling_library(
    name = "joined",
    deps = [
        ":parts_cc_proto",
        "//core:state",
        "//core:status",
        "//data:dataset",
        "//data:partition",
        "//data:sampler",
        "//data:translations",
        "//third_party/glog",
    ],
)

starling_library(
    name = "open",
    deps = [
        ":description",
        ":joined",
        ":parts_cc_proto",
        "//core:registry",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//core/config:worker_placeholder",
        "//core/python:error_payloads",
        "//data:dataset",
        "//data/formats:npy",
    ],
)

starling_library(
    name = "record",
    deps = [
        ":description",
        ":joined",
        ":parts_cc_proto",
        "//data:dataset",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "parts_test",
    deps = [
        ":joined",
        ":open",
        ":record",
        "//core:plugin_table",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//core/config:resolve",
        "//core/config:text",
        "//core/config:worker_placeholder",
        "//core/files:file_io",
        "//data:dataset",
        "//data/datasets/libsvm",
        "//data/datasets/tensor_file",
        "//data/datasets/text",
    ],
)
