# Live membership: sites that die, return and join while the others train (members.h).
load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_proto(
    name = "notes",
    deps = ["//comm:faults_proto"],
)

starling_library(name = "once_store")

starling_library(
    name = "once_directory",
    deps = [
        ":once_store",
        "//comm/processes:names",
        "//core:status",
        "//core/files:file_io",
    ],
)

starling_library(
    name = "embedded_store",
    deps = [
        ":notes_cc_proto",
        ":once_store",
        "//comm/processes:network",
        "//comm/processes:sockets",
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//third_party/zeromq",
    ],
)

starling_library(
    name = "ledger",
    deps = [":notes_cc_proto"],
)

starling_library(
    name = "rules",
    deps = [
        ":ledger",
        ":notes_cc_proto",
        "//comm/processes:network",
    ],
)

starling_library(
    name = "reporter",
    deps = [
        ":ledger",
        ":notes_cc_proto",
        ":rules",
    ],
)

starling_library(
    name = "change_text",
    deps = [":notes_cc_proto"],
)

starling_library(
    name = "decision",
    deps = [
        ":change_text",
        ":ledger",
        ":members",
        ":notes_cc_proto",
        ":reporter",
        ":rules",
    ],
)

starling_library(
    name = "observer",
    deps = [
        ":ledger",
        ":notes_cc_proto",
        ":once_store",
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
        "//comm/relay:loss_inquiry",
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

starling_library(
    name = "roster",
    srcs = [
        "roster.cc",
        "roster_turns.cc",
        "roster_waits.cc",
    ],
    deps = [
        ":change_text",
        ":decision",
        ":ledger",
        ":link",
        ":members",
        ":once_store",
        ":reporter",
        ":rules",
        "//core:status",
    ],
)

starling_library(
    name = "all_or_nothing",
    deps = [
        ":excuses",
        ":link",
        ":members",
        ":roster",
        ":rules",
        "//comm:communicator",
        "//comm:streams",
        "//core:state",
        "//core:status",
    ],
)

starling_library(
    name = "excuses",
    deps = [
        ":link",
        "//comm:streams",
    ],
)

starling_library(
    name = "feeds",
    deps = [
        ":link",
        ":roster",
        "//comm:streams",
        "//core:status",
    ],
)

starling_library(
    name = "live_members",
    deps = [
        ":all_or_nothing",
        ":excuses",
        ":feeds",
        ":link",
        ":members",
        ":once_store",
        ":roster",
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
        ":once_store",
        "//third_party/gtest",
    ],
)

starling_test(
    name = "once_directory_test",
    deps = [
        ":once_directory",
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
