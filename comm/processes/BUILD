load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "control_channel",
    deps = [
        ":connection_watch",
        ":lost_lead",
        ":names",
        ":network",
        ":sockets",
        "//core:status",
        "//third_party/zeromq",
    ],
)

starling_library(name = "connection_watch")

starling_test(
    name = "control_channel_test",
    deps = [
        ":control_channel",
        ":knock",
        ":lost_lead",
        ":network",
        ":sockets",
        "//core:status",
        "//third_party/zeromq",
    ],
)

starling_library(
    name = "gathering",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":control_channel", ":network"],
)

starling_library(name = "launch_environment", visibility = ["//visibility:public"])

starling_test(name = "launch_environment_test", deps = [":launch_environment"])

starling_library(
    name = "rendezvous",
    deps = [
        ":control_channel",
        ":launch_environment",
        ":names",
        ":network",
        "//core:status",
    ],
)

starling_test(name = "rendezvous_test", deps = [":lost_lead", ":rendezvous", "//core:status"])

starling_library(name = "key_check", deps = [":knock", ":network"])

starling_library(name = "knock", deps = [":names", ":network", ":sockets", "//third_party/zeromq"])

starling_library(
    name = "link_probe",
    deps = [":network", ":sockets", "//core:status", "//third_party/zeromq"],
)

starling_library(name = "lost_lead")

starling_library(
    name = "fixed_meeting",
    deps = [
        ":gathering",
        ":key_check",
        ":meeting_place",
        ":names",
        ":network",
        ":process_group",
        ":sockets",
        "//core:status",
        "//core/files:file_io",
    ],
)

starling_test(
    name = "fixed_meeting_test",
    tags = ["zeromq"],
    deps = [
        ":control_channel",
        ":fixed_meeting",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//third_party/zeromq",
    ],
)

starling_library(
    name = "meeting_place",
    deps = [":network", "//core:status", "//core/files:file_io"],
)

starling_test(
    name = "meeting_place_test",
    deps = [":meeting_place", "//core:status", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(
    name = "mpi_world",
    tags = ["mpi"],
    visibility = ["//visibility:public"],
    deps = [
        ":control_channel",
        ":launch_environment",
        ":network",
        "//core:status",
        "//third_party/glog",
        "//third_party/mpi",
        "//third_party/sodium",
    ],
)

starling_library(name = "names")

starling_library(
    name = "network",
    visibility = ["//visibility:public"],
    deps = ["//third_party/zeromq"],
)

starling_library(
    name = "process_group",
    visibility = ["//visibility:public"],
    deps = [":control_channel", ":lost_lead", "//comm:first_cause", "//core:status"],
)

starling_test(name = "process_group_test", deps = [":process_group", "//core:status"])

starling_library(
    name = "sockets",
    deps = ["//third_party/glog", "//third_party/sodium", "//third_party/zeromq"],
)

starling_test(
    name = "sockets_test",
    tags = ["zeromq"],
    deps = [":network", ":sockets", "//comm/testing:wiretap"],
)
