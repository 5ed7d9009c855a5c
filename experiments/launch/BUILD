load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "flags",
    deps = ["//core/config:nearest", "//core/files:file_io", "//experiments/output:columns"],
)

starling_test(name = "flags_test", deps = [":flags"])

starling_library(name = "interrupt")

starling_test(name = "interrupt_test", deps = [":interrupt"])

starling_library(
    name = "options",
    deps = [":flags", ":launch", "//core:cpu_level", "//core:status", "//core/ops:cpu"],
)

# What every verb that takes a config shares.
starling_library(
    name = "jobs",
    deps = [
        ":built_in_config",
        ":launch",
        ":options",
        ":recorded_recipe",
        "//cluster",
        "//cluster:simulation_facts",
        "//core:plugin_table",
        "//core:status",
        "//core/config:problem",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/plan",
        "//experiments/plan:assignments",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:format_version",
        "//experiments/plan/migration:removed_fields",
        "//experiments/plan/migration:upgrade",
        "//experiments/recipes",
        "//experiments/record:target",
        "//experiments/training/rehearsal",
        "//experiments/training/rehearsal:trial",
        "//third_party/glog",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "recorded_recipe",
    deps = [
        ":built_in_config",
        ":options",
        "//core/files:file_io",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/identity",
        "//experiments/recipes",
    ],
)

starling_library(
    name = "launch",
    deps = [
        ":interrupt",
        "//comm/processes:launch_environment",
        "//comm/processes:lost_lead",
        "//core:cpu_level",
        "//core:events",
        "//core:installed",
        "//core:status",
        "//core:subprocess",
    ],
)

starling_test(name = "launch_test", deps = [":launch"])

starling_library(
    name = "local_workers",
    deps = [":interrupt", ":launch", "//core:events", "//core:subprocess"],
)

starling_test(name = "local_workers_test", deps = [":launch", ":local_workers"])

starling_library(
    name = "recorded_cpu",
    deps = ["//core:cpu_level", "//core/files:file_io", "//core/files:json"],
)

starling_library(
    name = "memory_check",
    deps = [
        ":flags",
        ":jobs",
        "//comm:backend_facts",
        "//core:status",
        "//core/memory:limits",
        "//experiments/plan/compatibility",
        "//experiments/training/rehearsal:memory_estimate",
    ],
)

starling_library(
    name = "run_place",
    deps = [
        ":flags",
        ":launch",
        "//comm:backend_facts",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/launch/disks:disk_place",
        "//experiments/training/run:resume",
    ],
)

# What starling_experiment uses.
starling_library(name = "built_in_config", srcs = [], visibility = ["//visibility:public"])

starling_library(
    name = "private_data",
    deps = [
        ":jobs",
        ":launch",
        ":memory_check",
        "//cluster/pipeline:placement",
        "//comm:backend_facts",
        "//comm/processes:process_group",
        "//core:registry",
        "//core:status",
        "//core/config:worker_placeholder",
        "//data/parts:joined",
        "//data/parts:open",
        "//data/parts:parts_cc_proto",
        "//data/parts:record",
        "//experiments/plan:make_plugin",
        "//experiments/plan/batches",
        "//experiments/plan/identity:file_fingerprint",
        "//experiments/plan/pipeline:stages",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

starling_library(
    name = "meeting_terms",
    deps = [
        ":launch",
        ":worker_identity_cc_proto",
        "//comm:backend_facts",
        "//comm/live:rules",
        "//comm/processes:fixed_meeting",
        "//comm/processes:network",
        "//comm/processes:process_group",
        "//core:status",
        "//experiments/monitor:socket_bytes",
        "//experiments/plan",
        "//experiments/plan/identity",
        "//experiments/plan/identity:fingerprints",
        "//experiments/record:era_log",
        "//experiments/record/origin:build_stamp",
    ],
)

starling_proto(name = "worker_identity")

starling_library(
    name = "stopper",
    deps = [":launch", "//experiments/monitor", "//experiments/record:run_directory"],
)

starling_library(
    name = "group_participant",
    deps = [
        ":meeting_terms",
        "//comm/processes:gathering",
        "//core:status",
        "//experiments/launch/disks:run_disks",
        "//experiments/record:summary",
        "//experiments/record/origin:host",
        "//experiments/training/run",
    ],
)
