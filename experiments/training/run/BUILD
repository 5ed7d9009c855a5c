load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "earlier_record",
    deps = [
        ":resume",
        "//core:status",
        "//core/files:file_io",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/migration:upgrade",
        "//experiments/record:kept_python",
        "//experiments/record:record_files",
        "//experiments/record:run_directory",
        "//experiments/record:run_record",
        "//experiments/record/checkpoints:go_back",
        "//experiments/record/origin:build_stamp",
    ],
)

starling_library(
    name = "state_fit",
    deps = [
        "//comm:communicator",
        "//comm/rehearsal",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:state_tensors",
        "//core:status",
        "//core/files:safetensors",
        "//experiments/plan",
        "//experiments/plan/migration:format",
        "//experiments/training/rehearsal:dry_engine",
    ],
)

starling_test(
    name = "state_fit_test",
    deps = [
        ":state_fit",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/migration:format_version",
        "//optim/algorithms/gossip",
        "//topology/complete",
        "//topology/ring",
    ],
)

starling_library(
    name = "resume",
    deps = [
        ":state_fit",
        "//core:registry",
        "//core:status",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/faults",
        "//experiments/plan/identity",
        "//experiments/plan/migration:corrections",
        "//experiments/plan/migration:removed_fields",
        "//experiments/plan/migration:upgrade",
        "//experiments/record:module_record",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/checkpoints:find_weights",
        "//experiments/training/history:elastic_trainer",
        "//optim:schedule",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "run",
    deps = [
        ":resume",
        ":run_files",
        "//comm:backend",
        "//core:registry",
        "//core:status",
        "//core/memory:exhaustion",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/record:run_directory",
        "//experiments/record:summary",
        "//experiments/record:target",
        "//experiments/record:trace_file",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/checkpoints:go_back",
        "//experiments/training:trainer",
        "//experiments/training/history:elastic_trainer",
        "//experiments/training/history:replay_trainer",
    ],
)

starling_test(
    name = "run_test",
    deps = [
        ":run",
        "//core:buffer",
        "//core:registry",
        "//core:state",
        "//core:status",
        "//core/config:text",
        "//core/files:json",
        "//data:dataset",
        "//experiments:smallest_run",
        "//experiments/plan:resolve_experiment",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/origin:build_stamp",
        "//models:model",
        "//optim:algorithm_base",
        "//optim/algorithms/allreduce",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "run_files",
    deps = [
        ":resume",
        "//core:cpu_level",
        "//core:plugin_table",
        "//core:registry",
        "//core:state_tensors",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:names",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan/migration:format",
        "//experiments/record:kept_python",
        "//experiments/record:metrics",
        "//experiments/record:run_directory",
        "//experiments/record:summary",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/origin:build_stamp",
        "//experiments/record/origin:manifest",
        "//experiments/training/checkpoint",
        "//experiments/training/history:elastic_trainer",
        "//models:versions",
        "//third_party/glog",
    ],
)
