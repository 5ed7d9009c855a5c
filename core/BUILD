load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

exports_files(["buffer.cc", "plugin.bzl", "version.h"])

starling_library(
    name = "status",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog"],
)

starling_test(name = "status_test", deps = [":status"])

starling_library(
    name = "buffer",
    srcs = ["arena_meter.cc", "buffer.cc"],
    hdrs = ["arena_meter.h", "buffer.h"],
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog"],
)

starling_test(name = "buffer_test", deps = [":buffer"])

starling_library(name = "digest", srcs = [])

starling_library(name = "turns", srcs = [])

starling_library(name = "outer_momentum", srcs = [])

starling_library(name = "layout", visibility = ["//visibility:public"], deps = [":digest"])

starling_test(name = "layout_test", deps = [":layout"])

starling_library(name = "dealt_units", visibility = ["//visibility:public"], deps = [":layout"])

starling_test(name = "dealt_units_test", deps = [":dealt_units", ":layout"])

starling_library(
    name = "least_squares",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":buffer"],
)

starling_library(
    name = "diagonal_least_squares",
    visibility = ["//visibility:public"],
    deps = [":layout", ":least_squares", "//third_party/glog"],
)

starling_test(
    name = "diagonal_least_squares_test",
    deps = [":buffer", ":diagonal_least_squares", ":layout"],
)

starling_library(
    name = "state",
    visibility = ["//visibility:public"],
    deps = [":buffer", ":digest", ":layout"],
)

starling_test(name = "state_test", deps = [":buffer", ":layout", ":state", ":status"])

starling_library(
    name = "state_tensors",
    visibility = ["//visibility:public"],
    deps = [":buffer", ":layout", ":state", ":status", "//core/files:safetensors"],
)

starling_test(name = "state_tensors_test", deps = [":state_tensors", ":status"])

starling_library(name = "clock", visibility = ["//visibility:public"])

starling_library(
    name = "plugin_table",
    deps = ["//core/config:nearest", "//third_party/glog", "//third_party/protobuf"],
)

starling_test(
    name = "plugin_table_test",
    deps = [
        ":plugin_table",
        "//core/config:test_built_in_cc_proto",
        "//core/config:test_config_cc_proto",
    ],
)

starling_library(
    name = "registry",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [
        ":plugin_table",
        ":status",
        "//core/config:plugin_ref_cc_proto",
        "//core/config:resolve",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "registry_test",
    deps = [
        ":registry",
        "//core/config:test_built_in_cc_proto",
        "//core/config:test_config_cc_proto",
    ],
)

starling_library(name = "subprocess", deps = [":status", "//core/files:file_io"])

starling_test(name = "subprocess_test", deps = [":subprocess"])

starling_library(name = "events")

starling_test(name = "events_test", deps = [":events"])

starling_library(name = "cpu_level", deps = [":events"])

starling_library(name = "installed", srcs = [], visibility = ["//:__subpackages__"])

starling_library(name = "part_loader")

starling_library(name = "version", srcs = [], visibility = ["//:__subpackages__"])

starling_library(name = "test_sample", testonly = True, srcs = [], visibility = ["//:__subpackages__"])

starling_library(name = "allocation_counter", testonly = True)

starling_library(name = "quantiles", srcs = [], deps = ["//third_party/glog"])

starling_library(name = "take_turns", testonly = True, srcs = [], deps = [":quantiles"])

starling_library(
    name = "create_from_text",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":registry", ":status", "//third_party/protobuf"],
)

starling_library(
    name = "cpu_level_test_main",
    testonly = True,
    hdrs = [],
    visibility = ["//visibility:public"],
    deps = [":cpu_level", ":status", "//third_party/gtest"],
)
