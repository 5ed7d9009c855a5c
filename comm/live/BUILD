# Live membership: sites that die, return and join while the others train (members.h).
load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_proto(
    name = "notes",
    deps = ["//comm:faults_proto"],
)

starling_library(name = "write_once_store")

starling_library(
    name = "directory_store",
    deps = [
        ":write_once_store",
        "//comm/processes:names",
        "//core:status",
        "//core/files:file_io",
    ],
)

starling_library(
    name = "relay_store",
    deps = [
        ":write_once_store",
        "//comm/relay:record_cipher",
        "//comm/relay:remote_log",
        "//comm/relay:ssh_login",
        "//core:status",
    ],
)

starling_library(
    name = "embedded_store",
    deps = [
        ":notes_cc_proto",
        ":write_once_store",
        "//comm/processes:network",
        "//comm/processes:sockets",
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//third_party/zeromq",
    ],
)

starling_library(
    name = "membership_log",
    deps = [":notes_cc_proto"],
)

starling_library(
    name = "rules",
    deps = [
        ":membership_log",
        ":notes_cc_proto",
        "//comm/processes:network",
    ],
)

starling_library(
    name = "properties",
    deps = [":notes_cc_proto"],
)

starling_library(
    name = "protocol",
    deps = [
        ":notes_cc_proto",
        "//core:version",
    ],
)

starling_library(
    name = "job_report",
    deps = [
        ":membership_log",
        ":notes_cc_proto",
        ":rules",
    ],
)

starling_library(
    name = "change_text",
    deps = [":notes_cc_proto"],
)

starling_library(
    name = "rollback",
    deps = [
        ":change_text",
        ":job_report",
        ":notes_cc_proto",
        ":rules",
    ],
)

starling_library(
    name = "decision",
    deps = [
        ":change_text",
        ":job_report",
        ":members",
        ":membership_log",
        ":notes_cc_proto",
        ":properties",
        ":protocol",
        ":rollback",
        ":rules",
    ],
)

starling_library(
    name = "observer",
    deps = [
        ":membership_log",
        ":notes_cc_proto",
        ":write_once_store",
        "//comm/processes:names",
        "//core:status",
    ],
)

starling_test(
    name = "decision_test",
    deps = [
        ":decision",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "link",
    deps = [
        "//comm:communicator",
        "//comm:exchanging",
        "//comm:gather_packer",
        "//comm:mailbox",
        "//core:clock",
    ],
)

starling_library(
    name = "tcp_links",
    deps = [
        ":link",
        "//comm:compute_slots",
        "//comm/processes:connection_watch",
        "//comm/processes:knock",
        "//comm/processes:names",
        "//comm/processes:network",
        "//comm/relay:failure_detector",
        "//comm/relay:tunnel",
        "//comm/transport",
        "//core:status",
        "//core/memory:thread_room",
    ],
)

starling_library(
    name = "members",
    deps = [
        "//comm:communicator",
        "//comm:faults_cc_proto",
        "//comm:streams",
        "//core:buffer",
        "//core/ops",
    ],
)

starling_library(
    name = "member_communicator",
    deps = [
        ":members",
        "//comm:communicator",
        "//comm:streams",
        "//core:clock",
        "//core:status",
        "//core/device",
        "//core/ops",
    ],
)

starling_library(name = "wait_times")

starling_test(
    name = "wait_times_test",
    deps = [":wait_times"],
)

starling_library(
    name = "wait_reporter",
    deps = [":wait_times"],
)

starling_library(
    name = "port_prober",
    deps = [
        ":job_report",
        ":link",
        ":membership_log",
        ":rules",
    ],
)

starling_library(
    name = "membership_agent",
    srcs = [
        "membership_agent.cc",
        "membership_agent_leaving.cc",
        "membership_agent_steps.cc",
        "membership_agent_waits.cc",
    ],
    deps = [
        ":change_text",
        ":decision",
        ":job_report",
        ":link",
        ":members",
        ":membership_log",
        ":port_prober",
        ":properties",
        ":protocol",
        ":rules",
        ":wait_reporter",
        ":wait_times",
        ":write_once_store",
        "//core:status",
    ],
)

starling_library(
    name = "progress_watch",
    deps = [
        ":membership_agent",
        ":wait_notices",
    ],
)

starling_library(
    name = "atomic_collectives",
    deps = [
        ":link",
        ":members",
        ":membership_agent",
        ":progress_watch",
        ":rules",
        ":wait_notices",
        "//comm:communicator",
        "//comm:streams",
        "//core:state",
        "//core:status",
    ],
)

starling_library(
    name = "wait_notices",
    deps = [
        ":link",
        "//comm:streams",
    ],
)

starling_library(
    name = "state_transfer",
    deps = [
        ":link",
        ":membership_agent",
        "//comm:streams",
        "//core:status",
    ],
)

starling_library(
    name = "live_members",
    deps = [
        ":atomic_collectives",
        ":link",
        ":members",
        ":membership_agent",
        ":progress_watch",
        ":state_transfer",
        ":wait_notices",
        ":write_once_store",
        "//comm:streams",
        "//core:status",
    ],
)

starling_test(
    name = "live_members_test",
    size = "medium",
    deps = [
        ":live_members",
        ":observer",
        "//comm/live/testing:summing_loop",
        "//comm/live/testing:test_sites",
    ],
)

starling_test(
    name = "random_faults_test",
    size = "medium",
    deps = [
        ":live_members",
        "//comm/live/testing:summing_loop",
        "//comm/live/testing:test_sites",
        "//core:test_sample",
        "//core/random",
    ],
)

starling_library(
    name = "replayed_members",
    deps = [
        ":members",
        "//comm:communicator",
        "//comm:faults_cc_proto",
        "//comm:streams",
        "//core:status",
    ],
)

starling_library(
    name = "store_testing",
    testonly = True,
    srcs = [],
    deps = [
        ":write_once_store",
        "//third_party/gtest",
    ],
)

starling_test(
    name = "relay_store_test",
    deps = [
        ":relay_store",
        ":store_testing",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_test(
    name = "directory_store_test",
    deps = [
        ":directory_store",
        ":store_testing",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_test(
    name = "embedded_store_test",
    tags = ["zeromq"],
    deps = [
        ":embedded_store",
        ":store_testing",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)
