load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_proto(
    name = "sweep",
    deps = [
        "//core/config:options_proto",
        "//core/config:plugin_ref_proto",
        "//experiments/plan:experiment_proto",
    ],
)

starling_library(
    name = "origin",
    srcs = [],
    deps = ["//experiments/plan/migration:format_version"],
)

starling_library(
    name = "continuation",
    deps = [
        ":sweep_directory",
        "//core:status",
        "//core/config:text",
        "//core/files:checksum",
        "//core/files:file_io",
        "//core/files:names",
        "//experiments/plan/identity",
        "//experiments/plan/migration:hashed_text",
        "//experiments/recipes",
        "//experiments/sweep/expansion:definition",
        "//experiments/sweep/expansion:preflight",
    ],
)

starling_library(
    name = "sweep_directory",
    deps = [
        ":origin",
        ":sweep_cc_proto",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//core/files:json",
        "//core/files:names",
        "//experiments/plan/identity",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:removed_fields",
        "//experiments/record:record_files",
        "//experiments/record:run_directory",
    ],
)

starling_test(
    name = "sweep_directory_test",
    deps = [":sweep_directory", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(
    name = "results",
    deps = [
        ":ranking",
        ":sweep_directory",
        "//core:status",
        "//core/config:text",
        "//experiments/output:columns",
        "//experiments/output:combination_label",
        "//experiments/output:csv",
        "//experiments/output:result_table",
        "//experiments/output:statistics",
        "//experiments/output:task_grid",
        "//experiments/plan:check_metrics",
        "//experiments/record:metric_names",
        "//experiments/record:own_models",
        "//experiments/record:run_record",
        "//experiments/record:target",
        "//experiments/sweep/expansion",
    ],
)

starling_test(
    name = "results_test",
    deps = [
        ":ranking",
        ":results",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "trials",
    deps = [
        ":results",
        "//experiments/output:columns",
        "//experiments/output:combination_label",
        "//experiments/output:csv",
        "//experiments/sweep/expansion",
    ],
)

starling_library(
    name = "launcher",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":session"],
)

starling_library(
    name = "session",
    deps = [
        ":notes",
        ":results",
        ":sweep_directory",
        ":trials",
        "//core:clock",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/output:equivalents",
        "//experiments/sweep/expansion",
        "//experiments/sweep/queue:live_view",
        "//experiments/sweep/queue:run_queue",
    ],
)

starling_library(
    name = "ranking",
    deps = [
        "//experiments/output:task_fields",
        "//experiments/record:metric_names",
        "//experiments/sweep/expansion",
    ],
)

starling_library(
    name = "notes",
    deps = [
        ":results",
        ":sweep_directory",
        "//experiments/output:combination_label",
        "//experiments/sweep/expansion",
    ],
)
