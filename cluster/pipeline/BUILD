load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "half_passes")

starling_test(name = "half_passes_test", deps = [":half_passes"])

starling_library(
    name = "placement",
    visibility = ["//visibility:public"],
    deps = ["//cluster:cluster_cc_proto"],
)

starling_library(
    name = "known_cluster",
    deps = [":placement", "//cluster", "//cluster:cluster_cc_proto", "//core:status"],
)

starling_library(
    name = "worker_links",
    deps = ["//cluster", "//cluster:cluster_cc_proto", "//core:status"],
)

starling_test(name = "worker_links_test", deps = [":worker_links", "//cluster", "//core:status"])

starling_library(name = "stage_order")

starling_test(name = "stage_order_test", deps = [":stage_order", "//core/random"])

starling_library(
    name = "placement_cost",
    deps = [":known_cluster", ":placement", ":stage_order", ":worker_links", "//core:status"],
)

starling_test(
    name = "placement_cost_test",
    deps = [":placement_cost", "//cluster/pipeline/testing:published_networks"],
)

starling_library(
    name = "step_time",
    deps = [
        ":pipeline_run",
        ":placement",
        "//cluster:cluster_cc_proto",
        "//cluster:compute_times",
    ],
)

starling_test(
    name = "step_time_test",
    deps = [
        ":step_time",
        "//cluster",
        "//cluster/pipeline/testing:published_networks",
        "//core:status",
    ],
)

starling_library(
    name = "pipeline_run",
    deps = [
        ":half_passes",
        ":placement",
        "//cluster:cluster_cc_proto",
        "//cluster:compute_times",
        "//cluster:exchange_plan",
        "//cluster/network:channels",
        "//cluster/network:fair_network",
        "//cluster/network:jobs",
        "//cluster/network:slow_start",
        "//third_party/glog",
        "//topology",
    ],
)
