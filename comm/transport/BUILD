load("//core:library.bzl", "starling_library", "starling_test")

# Messages over ZeroMQ, for backend tcp and for live members.

starling_library(
    name = "flow_control",
    deps = [
        "//comm:communicator",
        "//comm:exchanging",
    ],
)

starling_test(
    name = "flow_control_test",
    deps = [":flow_control"],
)

starling_library(
    name = "tickets",
    deps = [
        "//third_party/glog",
        "//third_party/sodium",
    ],
)

starling_library(
    name = "transport",
    visibility = ["//comm:__subpackages__"],
    deps = [
        ":flow_control",
        ":tickets",
        "//comm:exchanging",
        "//comm:mailbox",
        "//comm:streams",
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
        ":tickets",
        ":transport",
        "//comm:exchanging",
        "//comm:mailbox",
        "//comm/processes:connection_watch",
        "//comm/processes:network",
        "//comm/testing:wiretap",
        "//core:buffer",
        "//core:status",
        "//third_party/zeromq",
    ],
)
