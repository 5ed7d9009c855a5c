load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//python:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "format_version",
    srcs = [],
)

starling_library(
    name = "format",
    deps = [
        ":format_version",
        "//core:status",
        "//core/config:text_tree",
        "//core/files:file_io",
        "//core/files:json",
    ],
)

starling_library(name = "field_changes")

starling_library(
    name = "earlier_defaults",
    deps = [
        ":field_changes",
        "//core:plugin_table",
        "//core:status",
        "//core/config:fields",
        "//core/config:resolve",
        "//core/config:text",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "removed_fields",
    deps = [
        ":format_version",
        "//core:plugin_table",
        "//core/config:problem",
        "//core/config:text",
        "//core/config:text_tree",
        "//experiments/plan:experiment_cc_proto",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "hashed_text",
    deps = [":removed_fields"],
)

starling_library(
    name = "upgrade",
    deps = [
        ":earlier_defaults",
        ":format",
        ":removed_fields",
        "//core:plugin_table",
        "//core:status",
        "//experiments/plan:experiment_cc_proto",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "corrections",
    deps = [
        "//core/config:text",
        "//experiments/plan:experiment_cc_proto",
    ],
)

starling_test(
    name = "migration_test",
    srcs = [
        "earlier_defaults_test.cc",
        "format_test.cc",
        "upgrade_test.cc",
    ],
    deps = [
        ":corrections",
        ":earlier_defaults",
        ":format",
        ":format_version",
        ":hashed_text",
        ":removed_fields",
        ":upgrade",
        "//core:status",
        "//core/config:resolve",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:test_files",
        "//experiments:smallest_run",
        "//experiments/plan:experiment_cc_proto",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//optim/algorithms/slowmo",
    ],
)
