load("//core:library.bzl", "starling_library", "starling_test")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

package(default_visibility = ["//:__subpackages__"])

# What topologies are tested by.

starling_library(
    name = "make_topology",
    visibility = ["//visibility:public"],
    deps = [
        "//core:registry",
        "//core/config:plugin_ref_cc_proto",
        "//third_party/glog",
        "//third_party/protobuf",
        "//topology",
    ],
)

starling_library(
    name = "conformance",
    testonly = True,
    # Its tests are found by nobody's name.
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [":make_topology", "//third_party/gtest", "//topology", "//topology/analysis"],
)

# The same for `starling check`, compiled as the program is.
starling_library(
    name = "suite",
    srcs = ["conformance.cc"],
    hdrs = ["conformance.h"],
    copts = ["-O1"],
    visibility = ["//experiments/commands/checking:__pkg__"],
    deps = [":make_topology", "//third_party/gtest", "//topology", "//topology/analysis"],
    alwayslink = True,
)

starling_test(
    name = "all_topologies_test",
    env = {"TOPOLOGY_PLUGINS": ",".join(TOPOLOGY_PLUGINS)},
    deps = [
        ":conformance",
        ":make_topology",
        "//topology",
        "//core:plugin_table",
        "//core:registry",
    ] + TOPOLOGY_PLUGINS,
)
