load("//core:library.bzl", "starling_library")
load("//core:plugin.bzl", "plugin_library")

starling_library(
    name = "engine",
    deps = ["//core:clock", "//third_party/glog", "//third_party/simgrid"],
)

starling_library(
    name = "network",
    deps = [
        "//cluster",
        "//cluster:cluster_cc_proto",
        "//cluster/network:flow_network",
        "//third_party/glog",
        "//third_party/simgrid",
    ],
)

starling_library(
    name = "transfers",
    deps = [
        "//cluster:cluster_cc_proto",
        "//cluster/network:flow_network",
        "//cluster/network:jobs",
        "//comm:faults_cc_proto",
    ],
)

starling_library(name = "sums", deps = ["//comm:communicator", "//core:buffer", "//core/ops"])

starling_library(
    name = "world",
    deps = [
        ":network",
        ":sums",
        ":transfers",
        "//cluster/network:channels",
        "//cluster/network:slow_start",
        "//comm:communicator",
        "//comm:exchanging",
        "//comm:matcher",
        "//comm:stage_streams",
        "//core:clock",
        "//third_party/glog",
        "//third_party/simgrid",
    ],
)

starling_library(
    name = "computing",
    deps = [
        "//cluster",
        "//cluster:cluster_cc_proto",
        "//cluster:compute_times",
        "//cluster:simulation_facts",
        "//comm:backend",
        "//comm:communicator",
        "//core:layout",
    ],
)

starling_library(
    name = "facts",
    deps = [
        ":sim_cc_proto",
        "//cluster",
        "//cluster:simulation_facts",
        "//comm:backend_facts",
        "//core:status",
    ],
)

plugin_library(
    name = "sim",
    interface = "//comm:backend",
    proto_deps = ["//core/config:path_proto"],
    tags = ["simgrid"],
    test_deps = [
        "//comm:communicator",
        "//comm:stage_streams",
        "//comm/testing:backend_conformance",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
    deps = [
        ":computing",
        ":engine",
        ":facts",
        ":network",
        ":sums",
        ":transfers",
        ":world",
        "//cluster",
        "//cluster:simulation_facts",
        "//comm:colocation",
        "//comm:first_cause",
        "//core:status",
        "//third_party/glog",
    ],
)
