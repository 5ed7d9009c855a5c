load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_proto(name = "disk_message")

starling_library(name = "disk_place", srcs = [])

starling_library(
    name = "disk_files",
    deps = [
        ":disk_message_cc_proto",
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//experiments/record:digest_trail",
        "//experiments/record:era_log",
        "//experiments/record:lap_log",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

starling_test(
    name = "disk_files_test",
    deps = [":disk_files", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(
    name = "disk_follower",
    deps = [
        ":disk_files",
        ":disk_message_cc_proto",
        ":disk_place",
        "//comm/processes:lost_lead",
        "//comm/processes:process_group",
        "//core:status",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_marks",
        "//experiments/record/checkpoints:go_back",
        "//experiments/record/checkpoints:saved_step",
        "//third_party/glog",
    ],
)

starling_library(
    name = "disk_link",
    deps = [
        ":disk_files",
        ":disk_message_cc_proto",
        "//comm/processes:process_group",
        "//core:status",
    ],
)

starling_library(
    name = "disk_copier",
    deps = [":disk_files", ":disk_link", ":disk_message_cc_proto", "//core:status"],
)

starling_library(
    name = "disk_lead",
    deps = [
        ":disk_copier",
        ":disk_files",
        ":disk_link",
        ":disk_place",
        "//comm/processes:names",
        "//comm/processes:process_group",
        "//core:status",
        "//experiments/record:era_log",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_marks",
        "//experiments/record/checkpoints:saved_step",
        "//third_party/glog",
    ],
)
