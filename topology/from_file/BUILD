load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

starling_library(name = "lines", deps = ["//core/files:table"])

starling_library(name = "neighbour_lists", deps = [":lines"])

starling_library(name = "matrix_market", deps = [":lines", "//core:status"])

starling_library(name = "conversion")

starling_library(name = "other_formats", deps = [":conversion", ":lines"])

starling_library(
    name = "edge_table",
    deps = [":lines", ":neighbour_lists", "//core:status", "//core/files:table"],
)

starling_library(
    name = "graph_file",
    visibility = ["//tests/fuzz:__pkg__"],
    deps = [
        ":edge_table",
        ":lines",
        ":matrix_market",
        ":neighbour_lists",
        ":other_formats",
        "//core:status",
        "//core/files:plain_text",
        "//core/files:table",
        "//topology:graph",
    ],
)

starling_library(
    name = "weigh_graph",
    visibility = ["//tests/fuzz:__pkg__"],
    deps = [":graph_file", "//topology", "//topology:graph"],
)

starling_test(
    name = "graph_file_test",
    deps = [
        ":graph_file",
        ":weigh_graph",
        "//core/random",
        "//topology:graph",
    ],
)

starling_test(
    name = "weigh_graph_test",
    deps = [
        ":graph_file",
        ":weigh_graph",
        "//topology:graph",
        "//topology/analysis",
    ],
)

plugin_library(
    name = "from_file",
    interface = "//topology",
    proto_deps = ["//core/config:path_proto"],
    test_deps = [
        "//third_party/gtest",
        "//topology/analysis",
        "//topology/analysis:verify",
        "//topology/testing:conformance",
        "//topology/testing:make_topology",
    ],
    deps = [
        ":graph_file",
        ":weigh_graph",
        "//core:status",
        "//core/files:file_io",
        "//topology:graph",
        "//topology:static_topology",
    ],
)
