load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "findings",
    deps = [
        ":metric_comparison",
        ":recorded_run",
        "//experiments/plan/migration:corrections",
        "//experiments/record:digest_trail",
    ],
)

starling_library(
    name = "recorded_run",
    deps = [
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:json",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:format_version",
        "//experiments/plan/migration:upgrade",
        "//experiments/record:fingerprint_fields",
        "//experiments/record:kept_python",
        "//experiments/record:run_directory",
        "//experiments/record:run_record",
    ],
)

starling_library(
    name = "replay_one",
    deps = [
        ":findings",
        ":metric_comparison",
        ":recorded_run",
        ":replayer",
        ":state_difference",
        "//core:status",
        "//experiments/launch",
        "//experiments/plan/migration:corrections",
        "//experiments/record:digest_trail",
    ],
)

starling_library(
    name = "replay_two",
    deps = [
        ":findings",
        ":metric_comparison",
        ":recorded_run",
        ":replayer",
        ":state_difference",
        "//core:state",
        "//core:status",
        "//core/files:safetensors",
        "//experiments/record:digest_trail",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/training/run:resume",
    ],
)

starling_library(
    name = "replayer",
    deps = [
        ":recorded_run",
        "//comm:backend_facts",
        "//core:status",
        "//experiments/launch",
        "//experiments/launch:built_in_config",
        "//experiments/launch:group_participant",
        "//experiments/launch:jobs",
        "//experiments/launch:options",
        "//experiments/monitor",
        "//experiments/plan/identity",
        "//experiments/record:lap_log",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/training/run",
        "//experiments/training/run:resume",
    ],
)

starling_library(
    name = "user_code",
    deps = [
        ":recorded_run",
        ":replayer",
        "//core:plugin_table",
        "//core/config:fields",
        "//core/config:path_cc_proto",
        "//core/config:resolve",
        "//core/files:file_io",
        "//core/files:names",
        "//core/files:python_sources",
        "//experiments/launch:jobs",
        "//experiments/launch:options",
        "//experiments/plan/migration:removed_fields",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "metric_comparison",
    deps = [
        "//core:status",
        "//experiments/record:metric_names",
        "//experiments/record:run_record",
    ],
)

starling_test(
    name = "metric_comparison_test",
    deps = [
        ":metric_comparison",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "state_difference",
    deps = [
        "//core:status",
        "//core/files:safetensors",
        "//core/ops",
        "//experiments/record/checkpoints:average_of_files",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

starling_test(
    name = "state_difference_test",
    deps = [
        ":state_difference",
        "//core:status",
        "//core/files:safetensors",
        "//core/files:test_files",
    ],
)
