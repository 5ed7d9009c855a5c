load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "child_process",
    deps = [":fork_server", "//core:status", "//core:subprocess", "//core/files:file_io"],
)

starling_library(name = "live_view")

starling_test(name = "live_view_test", deps = [":live_view"])

starling_library(
    name = "run_queue",
    deps = [
        ":child_process",
        ":live_view",
        "//core:clock",
        "//core:status",
        "//core/config:paths",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//core/files:json",
        "//core/python:loaded_modules",
        "//experiments/launch",
        "//experiments/output:combination_label",
        "//experiments/plan/identity:file_fingerprint",
        "//experiments/plan/migration:format",
        "//experiments/record:fingerprint_fields",
        "//experiments/record:module_record",
        "//experiments/record:run_directory",
        "//experiments/record/origin:host",
        "//experiments/sweep:ranking",
        "//experiments/sweep:results",
        "//experiments/sweep:sweep_directory",
        "//experiments/sweep/expansion",
    ],
)

starling_library(name = "fork_server", deps = [":process_title", "//core:subprocess"])

starling_library(name = "process_title")
