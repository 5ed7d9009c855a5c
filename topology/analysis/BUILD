load("//core:library.bzl", "starling_library", "starling_test")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

package(default_visibility = ["//:__subpackages__"])

# What can be computed and shown of any topology.

starling_library(name = "fraction", deps = ["//third_party/glog", "//topology"])

starling_test(name = "fraction_test", deps = [":fraction"])

starling_library(name = "analysis", deps = [":fraction", "//third_party/glog", "//topology"])

starling_test(name = "analysis_test", deps = [":analysis"])

starling_library(name = "verify", deps = [":analysis", "//topology"])

starling_test(name = "verify_test", deps = [":verify"])

starling_library(name = "traffic", deps = ["//third_party/glog", "//topology"])

starling_test(
    name = "traffic_test",
    deps = [
        ":analysis",
        ":traffic",
        "//topology",
        "//topology/alternating_exp_ring",
        "//topology/complete",
        "//topology/one_peer_exp",
        "//topology/testing:make_topology",
    ],
)

starling_library(name = "draw", deps = [":fraction", "//third_party/glog", "//topology"])

starling_test(name = "draw_test", deps = [":draw"])

starling_library(
    name = "describe",
    deps = [
        ":analysis",
        ":draw",
        ":traffic",
        "//core:plugin_table",
        "//core/files:json",
        "//topology",
    ],
)

starling_test(
    name = "describe_test",
    deps = [
        ":describe",
        "//core/files:json",
        "//third_party/nlohmann_json",
        "//topology/testing:make_topology",
    ] + TOPOLOGY_PLUGINS,
)

starling_library(name = "missed_peers", deps = ["//topology"])
