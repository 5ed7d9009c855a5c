load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "flow_network",
    srcs = [],
)

starling_library(
    name = "channels",
    deps = [
        ":flow_network",
        ":slow_start",
    ],
)

starling_library(
    name = "fair_network",
    deps = [
        ":flow_network",
        "//cluster",
        "//cluster:cluster_cc_proto",
    ],
)

starling_test(
    name = "fair_network_test",
    deps = [
        ":fair_network",
        ":jobs",
        "//cluster",
        "//cluster:exchange_costs",
        "//core:status",
        "//core/config:text",
    ],
)

starling_library(
    name = "jobs",
    deps = [
        ":flow_network",
        "//cluster",
        "//cluster:cluster_cc_proto",
    ],
)

starling_library(
    name = "slow_start",
    deps = [
        ":flow_network",
        "//cluster",
        "//cluster:cluster_cc_proto",
    ],
)

starling_test(
    name = "slow_start_test",
    deps = [
        ":jobs",
        ":slow_start",
        "//cluster",
        "//core:status",
        "//core/config:text",
    ],
)
