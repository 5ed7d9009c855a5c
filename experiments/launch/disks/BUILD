load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_proto(name = "disk_message")

starling_library(
    name = "disk_place",
    srcs = [],
)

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
        "//experiments/record/checkpoints:saved_step",
    ],
)

starling_test(
    name = "disk_files_test",
    deps = [
        ":disk_files",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "run_disks",
    deps = [
        ":disk_files",
        ":disk_place",
        "//comm/processes:lost_lead",
        "//comm/processes:names",
        "//comm/processes:process_group",
        "//core:status",
        "//experiments/record:era_log",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_marks",
        "//experiments/record/checkpoints:go_back",
        "//experiments/record/checkpoints:saved_step",
        "//experiments/sites:repeater",
        "//experiments/training/checkpoint:run_start_cc_proto",
        "//experiments/training/run:resume",
        "//third_party/glog",
    ],
)
