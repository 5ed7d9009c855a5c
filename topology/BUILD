load("//core:library.bzl", "starling_library", "starling_test")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "topology",
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog"],
)

starling_test(name = "topology_test", deps = [":topology"])

# What the plug-ins share.

starling_library(name = "graph_size")

starling_library(
    name = "graph",
    visibility = ["//visibility:public"],
    deps = [":topology", "//third_party/glog"],
)

starling_test(name = "graph_test", deps = [":graph", "//topology/analysis"])

starling_library(
    name = "world",
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog"],
)

starling_test(name = "world_test", deps = [":world"])

starling_library(name = "static_topology", deps = [":topology", "//topology/analysis"])

starling_test(name = "static_topology_test", deps = [":graph", ":static_topology"])

starling_library(
    name = "random_graph",
    deps = [":graph", ":topology", "//core/random", "//topology/analysis"],
)

starling_test(name = "random_graph_test", deps = [":random_graph"])

starling_library(name = "repair", deps = [":topology", "//third_party/glog", "//topology/analysis"])

starling_test(
    name = "repair_test",
    deps = [
        "//topology/analysis",
        "//topology/testing:make_topology",
        ":repair",
        "//topology/analysis:verify",
        "//core:registry",
    ] + TOPOLOGY_PLUGINS,
)
