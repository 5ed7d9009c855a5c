load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "definition",
    deps = [
        ":preflight",
        ":stored_runs",
        "//core:status",
        "//core/config:problem",
        "//core/config:resolve",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/launch:jobs",
        "//experiments/plan:assignments",
        "//experiments/plan/migration:earlier_defaults",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:removed_fields",
        "//experiments/plan/migration:upgrade",
        "//experiments/recipes",
        "//experiments/record:metric_names",
        "//experiments/sweep:origin",
        "//experiments/sweep:sweep_cc_proto",
        "//third_party/glog",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "expansion",
    srcs = ["expander.cc", "expander.h", "expansion.cc", "search.cc"],
    hdrs = ["expansion.h", "search.h"],
    deps = [
        ":definition",
        ":field_value",
        ":metric_check",
        ":preflight",
        ":run_id",
        ":search_range",
        "//core:status",
        "//core/config:text",
        "//core/random",
        "//experiments/launch:jobs",
        "//experiments/output:combination_label",
        "//experiments/output:equivalents",
        "//experiments/plan:assignments",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/migration:format_version",
        "//experiments/plan/migration:removed_fields",
        "//experiments/plan/migration:upgrade",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "expansion_test",
    deps = [
        ":expansion",
        ":run_id",
        ":stored_runs",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:test_files",
        "//data/datasets/fashion_mnist",
        "//data/datasets/tensor_file",
        "//experiments:smallest_run",
        "//experiments/sweep/launchers/local",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//optim/optimizers/adam",
        "//topology/complete",
        "//topology/from_file",
        "//topology/ring",
    ],
)

starling_test(
    name = "search_test",
    deps = [
        ":expansion",
        ":field_value",
        ":search_range",
        "//core:status",
        "//experiments:smallest_run",
        "//experiments/sweep/launchers/local",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//topology/complete",
        "//topology/ring",
    ],
)

starling_library(
    name = "search_range",
    deps = [
        ":field_value",
        "//core/config:fields",
        "//core/config:options_cc_proto",
        "//core/config:resolve",
        "//core/random",
        "//experiments/sweep:sweep_cc_proto",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "field_value",
    deps = [
        "//core:plugin_table",
        "//core/config:fields",
        "//core/config:resolve",
        "//core/python:part_arguments",
        "//experiments/plan/migration:removed_fields",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "metric_check",
    deps = [
        "//core:status",
        "//experiments/plan",
        "//experiments/plan:check_metrics",
        "//experiments/record:metric_names",
        "//experiments/record:target",
        "//experiments/training/measure:evaluation_plan",
    ],
)

starling_test(name = "metric_check_test", deps = [":metric_check"])

starling_library(
    name = "run_id",
    deps = [
        "//core/config:paths",
        "//core/config:text",
        "//core/files:checksum",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/identity",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/migration:earlier_defaults",
        "//experiments/plan/migration:hashed_text",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "stored_runs",
    deps = [
        ":run_id",
        "//core/files:checksum",
        "//core/files:file_io",
        "//core/python:loaded_modules",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/migration:removed_fields",
        "//experiments/plan/migration:upgrade",
        "//experiments/record:module_record",
    ],
)

starling_library(
    name = "preflight",
    deps = [
        "//experiments/launch:jobs",
        "//experiments/output:csv",
    ],
)
