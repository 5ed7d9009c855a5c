# Runs of `starling train` that survive failures. fault_tolerance.h is the way in.

load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_proto(
    name = "run_notes",
    deps = [
        "//comm:faults_proto",
        "//experiments/launch/disks:disk_message_proto",
        "//experiments/monitor:run_message_proto",
    ],
)

starling_library(
    name = "deployment",
    deps = [
        ":run_notes_cc_proto",
        ":worker_supervisor",
        "//comm/live:directory_store",
        "//comm/live:rules",
        "//comm/live:tcp_links",
        "//comm/live:write_once_store",
        "//comm/processes:meeting_place",
        "//comm/processes:names",
        "//core:status",
        "//experiments/launch",
        "//experiments/launch:run_place",
        "//experiments/plan",
        "//experiments/record:era_log",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/sites:once_stores",
        "//experiments/sites/etcd:founding",
        "//experiments/training/history:elastic_trainer",
        "//experiments/training/run:resume",
        "//experiments/training/run:run_files",
    ],
)

starling_library(
    name = "elastic_job",
    srcs = [],
    deps = [
        ":deployment",
        "//experiments/launch:jobs",
        "//experiments/launch:private_data",
        "//experiments/launch:run_place",
        "//experiments/launch:stopper",
        "//experiments/launch/disks:run_disks",
        "//experiments/training/run",
    ],
)

starling_library(
    name = "local_checkpoints",
    deps = [
        ":elastic_job",
        "//core:status",
        "//core/files:file_io",
        "//experiments/plan/faults",
        "//experiments/plan/migration:removed_fields",
        "//experiments/record:era_log",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/training/history:elastic_trainer",
        "//experiments/training/run:resume",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "local_checkpoints_test",
    deps = [":local_checkpoints"],
)

starling_library(
    name = "session",
    deps = [
        ":elastic_job",
        ":local_checkpoints",
        ":run_notes_cc_proto",
        "//comm/live:live_members",
        "//comm/live:tcp_links",
        "//comm/processes:key_check",
        "//core:status",
        "//core/config:worker_placeholder",
        "//core/files:file_io",
        "//experiments/launch",
        "//experiments/launch:meeting_terms",
        "//experiments/monitor:stop_agreement",
        "//experiments/plan:make_plugin",
        "//experiments/record/checkpoints:checkpoint_marks",
        "//experiments/training/history:elastic_trainer",
    ],
)

starling_library(
    name = "live_monitor",
    deps = [
        "//comm:streams",
        "//comm/live:membership_agent",
        "//core:clock",
        "//core:status",
        "//experiments/monitor",
        "//experiments/training/run:run_files",
    ],
)

starling_library(
    name = "live_record",
    deps = [
        ":elastic_job",
        ":live_monitor",
        ":local_checkpoints",
        ":run_notes_cc_proto",
        "//core:status",
        "//core/files:file_io",
        "//experiments/launch",
        "//experiments/launch/disks:disk_files",
        "//experiments/plan:plan_text",
        "//experiments/record:era_log",
        "//experiments/record/checkpoints:go_back",
        "//experiments/training:collectives",
        "//experiments/training/run:earlier_record",
        "//optim:item_visitor",
    ],
)

starling_library(
    name = "live_trainer",
    deps = [
        ":elastic_job",
        ":live_monitor",
        ":live_record",
        ":session",
        "//core:status",
        "//data/parts:joined",
        "//experiments/record:summary",
        "//experiments/training/history:elastic_trainer",
    ],
)

starling_library(
    name = "live_participant",
    deps = [
        ":elastic_job",
        ":live_monitor",
        ":live_record",
        ":live_trainer",
        ":local_checkpoints",
        ":session",
        "//comm/live:member_communicator",
        "//core:status",
        "//experiments/launch",
        "//experiments/record:summary",
        "//experiments/record:target",
        "//experiments/training/run",
    ],
)

starling_library(
    name = "restarting_participant",
    deps = [
        ":elastic_job",
        ":session",
        "//comm/processes:gathering",
        "//comm/processes:names",
        "//core:status",
        "//experiments/launch",
        "//experiments/launch:group_participant",
        "//experiments/plan/faults:take_part",
        "//experiments/record:era_log",
        "//experiments/record:summary",
        "//experiments/record/checkpoints:go_back",
        "//experiments/sites:repeater",
    ],
)

starling_library(
    name = "worker_supervisor",
    deps = [
        "//core:status",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//experiments/launch",
        "//experiments/launch:interrupt",
        "//experiments/record:era_log",
        "//experiments/record:run_directory",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

starling_test(
    name = "worker_supervisor_test",
    deps = [
        ":worker_supervisor",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//experiments/record:era_log",
    ],
)

starling_library(
    name = "fault_tolerance",
    deps = [
        ":elastic_job",
        ":live_participant",
        ":restarting_participant",
        ":session",
        ":worker_supervisor",
        "//comm/live:rules",
        "//core:events",
        "//core:status",
        "//experiments/launch",
        "//experiments/launch:built_in_config",
        "//experiments/launch:options",
        "//experiments/launch:run_place",
        "//experiments/plan:resolve_experiment",
        "//experiments/training/history:elastic_trainer",
    ],
)
