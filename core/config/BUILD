load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//:__subpackages__"])

exports_files(["options.proto"], visibility = ["//tools/manual:__pkg__"])

starling_proto(
    name = "options",
    visibility = ["//visibility:public"],
    deps = ["@com_google_protobuf//:descriptor_proto"],
)

starling_proto(
    name = "path",
    visibility = ["//visibility:public"],
    deps = ["@com_google_protobuf//:descriptor_proto"],
)

starling_proto(
    name = "plugin_ref",
    visibility = ["//visibility:public"],
    deps = ["@com_google_protobuf//:any_proto"],
)

starling_library(name = "nearest")

starling_library(name = "error_collector", srcs = [], deps = ["//third_party/protobuf"])

starling_library(
    name = "fields",
    deps = [
        ":error_collector",
        ":nearest",
        ":options_cc_proto",
        ":plugin_ref_cc_proto",
        "//core:plugin_table",
        "//core/files:plain_text",
        "//third_party/protobuf",
    ],
)

starling_library(name = "problem")

starling_library(
    name = "resolve",
    deps = [
        ":fields",
        ":options_cc_proto",
        ":plugin_ref_cc_proto",
        ":problem",
        "//core:plugin_table",
        "//core:status",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "paths",
    deps = [
        ":fields",
        ":path_cc_proto",
        ":plugin_ref_cc_proto",
        ":resolve",
        "//core:plugin_table",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "worker_placeholder",
    deps = [":plugin_ref_cc_proto", ":resolve", "//core:plugin_table", "//third_party/protobuf"],
)

starling_library(
    name = "text_tree",
    deps = [":error_collector", "//core/files:plain_text", "//third_party/protobuf"],
)

starling_library(
    name = "text_builder",
    deps = [
        ":fields",
        ":options_cc_proto",
        ":plugin_ref_cc_proto",
        ":text_tree",
        "//core:plugin_table",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "text",
    srcs = ["dropped_settings.cc", "dropped_settings.h", "set_field.cc", "text.cc"],
    deps = [
        ":fields",
        ":problem",
        ":resolve",
        ":text_builder",
        ":text_tree",
        "//core:status",
        "//third_party/protobuf",
    ],
)

starling_proto(name = "test_built_in", testonly = True)

starling_proto(
    name = "test_config",
    testonly = True,
    deps = [
        ":options_proto",
        ":path_proto",
        ":plugin_ref_proto",
        "//third_party/protobuf:any_proto",
    ],
)

starling_library(
    name = "test_plugins",
    testonly = True,
    hdrs = [],
    deps = [":test_config_cc_proto", "//core:plugin_table"],
    alwayslink = True,
)

starling_test(name = "nearest_test", deps = [":nearest"])

starling_test(name = "problem_test", deps = [":problem"])

starling_test(
    name = "resolve_test",
    deps = [":resolve", ":test_config_cc_proto", ":test_plugins", ":text", "//core:status"],
)

starling_test(
    name = "paths_test",
    deps = [":paths", ":test_config_cc_proto", ":test_plugins", ":text", "//core:status"],
)

starling_test(name = "text_tree_test", deps = [":text_tree"])

starling_test(
    name = "text_test",
    deps = [
        ":resolve",
        ":test_config_cc_proto",
        ":test_plugins",
        ":text",
        "//core:status",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "text_fuzz_test",
    deps = [
        ":error_collector",
        ":test_config_cc_proto",
        ":test_plugins",
        ":text",
        "//core:test_sample",
        "//core/random",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "set_field_test",
    deps = [
        ":resolve",
        ":test_config_cc_proto",
        ":test_plugins",
        ":text",
        "//core:status",
        "//third_party/protobuf",
    ],
)
