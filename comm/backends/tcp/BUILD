load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

starling_library(name = "flow_control", deps = ["//comm:communicator", "//comm:exchanging"])

starling_test(name = "flow_control_test", deps = [":flow_control"])

starling_library(
    name = "transport",
    visibility = ["//comm:__subpackages__"],
    deps = [
        ":flow_control",
        "//comm:exchanging",
        "//comm:mailbox",
        "//comm/processes:connection_watch",
        "//comm/processes:network",
        "//comm/processes:sockets",
        "//third_party/glog",
        "//third_party/zeromq",
    ],
)

starling_test(
    name = "transport_test",
    tags = ["zeromq"],
    deps = [
        ":transport",
        "//comm:exchanging",
        "//comm:mailbox",
        "//comm/processes:connection_watch",
        "//comm/processes:network",
        "//core:buffer",
        "//core:status",
        "//third_party/zeromq",
    ],
)

starling_library(
    name = "introduction",
    deps = ["//comm/processes:names", "//comm/processes:process_group", "//core:status"],
)

starling_test(name = "introduction_test", deps = [":introduction"])

starling_test(
    name = "gathering_test",
    deps = [
        ":tcp",
        "//comm:backend",
        "//comm/processes:control_channel",
        "//comm/processes:gathering",
        "//core:buffer",
        "//core:create_from_text",
        "//core:status",
    ],
)

plugin_library(
    name = "tcp",
    interface = "//comm:backend",
    test_deps = [
        "//comm/testing:backend_conformance",
        "//comm/testing:forked_world",
        "//core:create_from_text",
        "//core:status",
    ],
    test_main = "//third_party/gtest",
    deps = [
        ":introduction",
        ":transport",
        "//comm:backend_facts",
        "//comm:mailbox",
        "//comm/processes:gathering",
        "//comm/processes:launch_environment",
        "//comm/processes:left_out",
        "//comm/processes:names",
        "//comm/processes:network",
        "//comm/processes:process_group",
        "//comm/processes:rendezvous",
        "//core:clock",
        "//core:status",
    ],
)
