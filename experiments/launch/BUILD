load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(name = "flags", deps = ["//core/config:nearest", "//experiments/output:columns"])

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
        "//cluster:simulation_facts",
        "//core:plugin_table",
        "//core:status",
        "//core/config:problem",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/plan",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:format_version",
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
        "//experiments/training/disks:disk_place",
        "//experiments/training/run:resume",
    ],
)

starling_library(
    name = "keep_worker",
    deps = [
        ":interrupt",
        ":launch",
        "//core:status",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//experiments/record:directory_store",
        "//experiments/record:era_log",
        "//experiments/record:run_directory",
        "//experiments/record:run_store",
    ],
)

starling_test(
    name = "keep_worker_test",
    deps = [
        ":keep_worker",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//experiments/record:era_log",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

starling_library(name = "own_site", deps = [":launch", "//core:status", "//experiments/sites:site"])

starling_library(
    name = "restart_point",
    deps = ["//comm/processes:meeting", "//experiments/record:run_store"],
)

starling_test(name = "restart_point_test", deps = [":restart_point"])

starling_library(
    name = "site_entry",
    deps = [
        ":restart_point",
        "//core:status",
        "//experiments/record:run_store",
        "//experiments/sites:founding",
        "//experiments/sites:https",
        "//experiments/sites:site",
        "//experiments/sites:site_store",
    ],
)

starling_library(
    name = "tcp_workers",
    deps = [
        ":launch",
        ":meeting_terms",
        ":own_site",
        ":restart_point",
        ":site_entry",
        "//comm:faults_cc_proto",
        "//comm/processes:gathering",
        "//comm/processes:meeting",
        "//core:status",
        "//core/config:text",
        "//core/config:worker_placeholder",
        "//experiments/monitor:socket_bytes",
        "//experiments/plan",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/faults:take_part",
        "//experiments/record:directory_store",
        "//experiments/record:era_log",
        "//experiments/record:run_directory",
        "//experiments/record:run_store",
        "//experiments/sites:founding",
        "//experiments/training/run:resume",
    ],
)

starling_library(
    name = "recovery",
    deps = [
        ":built_in_config",
        ":jobs",
        ":keep_worker",
        ":launch",
        ":options",
        ":own_site",
        ":run_place",
        ":tcp_workers",
        "//comm/processes:left_out",
        "//core:events",
        "//core:status",
        "//experiments/plan:resolve_experiment",
        "//experiments/record:era_log",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:go_back",
        "//experiments/sites:founding",
        "//experiments/sites:member_starter",
        "//experiments/sites:presence",
        "//experiments/sites:site_store",
        "//experiments/training/run",
    ],
)

# What starling_experiment uses.
starling_library(name = "built_in_config", srcs = [], visibility = ["//visibility:public"])

starling_library(name = "roll_call", deps = ["//comm/processes:process_group", "//core:status"])

starling_library(
    name = "private_data",
    deps = [
        ":jobs",
        ":launch",
        ":memory_check",
        ":roll_call",
        "//comm:backend_facts",
        "//comm/processes:process_group",
        "//core:status",
        "//core/config:worker_placeholder",
        "//data/parts:joined",
        "//data/parts:open",
        "//data/parts:parts_cc_proto",
        "//data/parts:record",
        "//experiments/plan:make_plugin",
        "//experiments/plan/batches",
        "//experiments/plan/identity:file_fingerprint",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

starling_library(
    name = "meeting_terms",
    deps = [
        ":launch",
        ":roll_call",
        ":worker_identity_cc_proto",
        "//comm:backend_facts",
        "//comm/processes:meeting",
        "//comm/processes:network",
        "//comm/processes:process_group",
        "//core:status",
        "//experiments/plan",
        "//experiments/plan/identity:fingerprints",
        "//experiments/record:era_log",
        "//experiments/record/origin:build_stamp",
        "//experiments/training/run:run_start",
    ],
)

starling_proto(name = "worker_identity")
