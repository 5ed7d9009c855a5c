load("//core:library.bzl", "embedded_texts", "starling_library")

# starling_experiment links verbs in any workspace.
package(default_visibility = ["//visibility:public"])

starling_library(
    name = "commands",
    deps = ["//core:status", "//experiments/launch:built_in_config", "//experiments/launch:flags"],
)

starling_library(
    name = "export_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":commands",
        "//core:status",
        "//core/files:file_io",
        "//core/files:safetensors",
        "//experiments/record:record_files",
        "//experiments/record/checkpoints:average_of_files",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/checkpoints:find_weights",
        "//experiments/record/checkpoints:stored_model",
        "//experiments/replay:recorded_run",
        "//models:exported_types",
        "//models:plain_module",
    ],
)

embedded_texts(
    name = "fetch_script",
    srcs = ["//python:starling/fetch.py"],
    below = "python/starling",
    function = "FetchScript",
    header = "experiments/commands/fetch_script.h",
)

starling_library(
    name = "fetch_command",
    srcs = ["fetch_command.cc", "fetch_script.cc", "fetch_script.h"],
    hdrs = [],
    alwayslink = True,
    deps = [":commands", "//core:installed"],
)

starling_library(
    name = "replay_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":commands",
        "//core:cpu_level",
        "//core:status",
        "//core/files:file_io",
        "//experiments/launch",
        "//experiments/launch:interrupt",
        "//experiments/launch:jobs",
        "//experiments/launch:options",
        "//experiments/launch:recorded_cpu",
        "//experiments/record:run_directory",
        "//experiments/record/origin:build_stamp",
        "//experiments/replay:recorded_run",
        "//experiments/replay:replay_one",
        "//experiments/replay:replay_two",
        "//experiments/replay:replayer",
        "//experiments/replay:user_code",
    ],
)

starling_library(
    name = "report_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":commands",
        "//core:status",
        "//core/files:file_io",
        "//experiments/report",
        "//experiments/report:pdf_figures",
        "//experiments/report:run_input",
        "//experiments/report:sweep_input",
    ],
)

starling_library(
    name = "sites_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":commands",
        "//comm/live:observer",
        "//comm/live:relay_store",
        "//core:status",
        "//core/files:file_io",
        "//experiments/sites:embedded_process",
        "//experiments/sites:once_stores",
        "//experiments/sites:site",
        "//experiments/sites:site_folders",
        "//experiments/sites:status_report",
        "//experiments/sites/etcd:member_process",
    ],
)

starling_library(
    name = "sweep_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":commands",
        "//core:events",
        "//core:part_loader",
        "//core:registry",
        "//core:status",
        "//core/config:nearest",
        "//core/config:text",
        "//core/files:checksum",
        "//core/files:file_io",
        "//core/python:warm_up",
        "//experiments/launch",
        "//experiments/launch:interrupt",
        "//experiments/launch:options",
        "//experiments/recipes",
        "//experiments/record:run_directory",
        "//experiments/record/origin:build_stamp",
        "//experiments/report",
        "//experiments/report:sweep_input",
        "//experiments/sweep:continuation",
        "//experiments/sweep:launcher",
        "//experiments/sweep:results",
        "//experiments/sweep:session",
        "//experiments/sweep/expansion",
        "//experiments/sweep/queue:fork_server",
    ],
)

starling_library(
    name = "arm_comparison",
    visibility = ["//visibility:private"],
    deps = [
        "//core:status",
        "//experiments/launch:jobs",
        "//experiments/output:line_chart",
        "//experiments/output:result_table",
        "//experiments/prediction:simulated_time",
        "//experiments/record:run_directory",
        "//experiments/record:run_record",
    ],
)

starling_library(
    name = "train_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":arm_comparison",
        ":commands",
        "//comm:backend_facts",
        "//core:events",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/memory:exhaustion",
        "//experiments/fault_tolerance",
        "//experiments/fault_tolerance:deployment",
        "//experiments/launch",
        "//experiments/launch:group_participant",
        "//experiments/launch:interrupt",
        "//experiments/launch:jobs",
        "//experiments/launch:local_workers",
        "//experiments/launch:meeting_terms",
        "//experiments/launch:memory_check",
        "//experiments/launch:options",
        "//experiments/launch:private_data",
        "//experiments/launch:recorded_cpu",
        "//experiments/launch:run_place",
        "//experiments/launch:stopper",
        "//experiments/plan:plan_text",
        "//experiments/plan/migration:format",
        "//experiments/prediction:step_prediction",
        "//experiments/record:record_files",
        "//experiments/record:target",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/checkpoints:find_weights",
        "//experiments/training/run",
        "//experiments/training/run:earlier_record",
        "//experiments/training/run:resume",
    ],
)

starling_library(
    name = "verify_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":commands",
        "//core:status",
        "//core/files:json",
        "//core/memory:exhaustion",
        "//experiments/launch",
        "//experiments/launch:jobs",
        "//experiments/launch:memory_check",
        "//experiments/launch:options",
        "//experiments/launch:private_data",
        "//experiments/training/rehearsal:against_pytorch",
        "//experiments/training/rehearsal:agreement",
    ],
)
