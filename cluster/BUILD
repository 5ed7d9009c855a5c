load("//core:library.bzl", "embedded_texts", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//:__subpackages__"])

exports_files(["gpt3_xl.textproto"])

starling_proto(
    name = "cluster",
    visibility = ["//visibility:public"],
    deps = ["//core/config:options_proto"],
)

embedded_texts(
    name = "library",
    srcs = glob(["library/*.textproto"]),
    below = "cluster/library",
    function = "ClusterLibrary",
    header = "cluster/library.h",
)

starling_library(name = "library_texts", srcs = ["library.cc"], hdrs = ["library.h"])

starling_library(
    name = "cluster",
    visibility = ["//visibility:public"],
    deps = [
        ":cluster_cc_proto",
        ":library_texts",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/config:nearest",
        "//core/config:problem",
        "//core/config:resolve",
        "//core/config:text",
        "//core/files:file_io",
    ],
)

starling_test(
    name = "cluster_test",
    deps = [":cluster", "//core/config:text", "//core/files:test_files"],
)

starling_library(
    name = "compute_times",
    deps = [":cluster_cc_proto", "//core/random", "//third_party/glog"],
)

starling_test(name = "compute_times_test", deps = [":compute_times"])

starling_library(
    name = "message_times",
    deps = ["//core:quantiles", "//third_party/glog"],
)

starling_test(name = "message_times_test", deps = [":message_times"])

starling_library(name = "exchange_plan")

starling_library(
    name = "exchange_costs",
    deps = [":cluster", "//third_party/glog", "//topology"],
)

starling_test(
    name = "exchange_costs_test",
    deps = [
        ":cluster",
        ":exchange_costs",
        "//core/config:text",
        "//topology",
        "//topology/analysis:traffic",
    ],
)

starling_library(
    name = "recursion",
    deps = [
        ":compute_times",
        ":exchange_costs",
        ":exchange_plan",
        "//core:quantiles",
        "//third_party/glog",
    ],
)

starling_test(name = "recursion_test", deps = [":closed_forms", ":exchange_plan", ":recursion"])

starling_library(
    name = "closed_forms",
    deps = [":exchange_costs", ":exchange_plan", ":recursion"],
)

# auto's chooser changes often. In a batch, an edit would link again every program that uses this folder.
starling_library(name = "step_speedup", batched = False, deps = ["//core:outer_momentum"])

starling_library(
    name = "interval_choice",
    batched = False,
    deps = [":exchange_costs", ":job_measurement", ":step_speedup", "//core:turns"],
)

starling_library(name = "job_measurement", batched = False)

starling_library(
    name = "method_choice",
    batched = False,
    deps = [":interval_choice", ":job_measurement", ":step_speedup"],
)

starling_library(
    name = "wait_window",
    batched = False,
)

starling_library(
    name = "auto_controller",
    batched = False,
    deps = [":interval_choice", ":job_measurement", ":method_choice", ":wait_window"],
)

starling_test(
    name = "auto_controller_test",
    tags = ["own_program"],
    deps = [":auto_controller"],
)

starling_library(
    name = "interval_controller",
    batched = False,
    deps = [":interval_choice", ":job_measurement", "//core:turns"],
)

starling_test(
    name = "interval_controller_test",
    tags = ["own_program"],
    deps = [":interval_controller"],
)

starling_test(
    name = "method_choice_test",
    tags = ["own_program"],
    deps = [":closed_forms", ":method_choice", ":recursion"],
)

starling_test(
    name = "interval_choice_test",
    # Any tag keeps a test out of this folder's shared program, whose other tests an edit would rerun.
    tags = ["own_program"],
    deps = [":interval_choice", ":step_speedup"],
)

starling_library(
    name = "runtime_model",
    deps = [
        ":closed_forms",
        ":cluster",
        ":cluster_cc_proto",
        ":compute_times",
        ":exchange_costs",
        ":exchange_plan",
        ":recursion",
        "//core:status",
        "//third_party/glog",
        "//topology",
        "//topology/analysis",
        "//topology/analysis:traffic",
    ],
)

starling_test(
    name = "runtime_model_test",
    size = "medium",
    deps = [
        ":cluster",
        ":runtime_model",
        "//core:registry",
        "//topology/alternating_exp_ring",
        "//topology/complete",
        "//topology/exponential",
        "//topology/one_peer_exp",
        "//topology/ring",
    ],
)

starling_library(
    name = "nccl_tests",
    deps = [":cluster_cc_proto", "//core:quantiles", "//core:status", "//core/files:file_io"],
)

starling_test(name = "nccl_tests_test", deps = [":nccl_tests", "//core:status", "//core/random"])

exports_files(["published.csv"])

starling_library(
    name = "step_measurements",
    deps = [
        ":exchange_plan",
        "//core:registry",
        "//core:status",
        "//core/config:nearest",
        "//core/config:plugin_ref_cc_proto",
        "//core/files:table",
        "//topology",
    ],
)

starling_test(
    name = "step_measurements_test",
    data = ["published.csv"],
    deps = [
        ":step_measurements",
        "//core/files:file_io",
        "//topology/alternating_exp_ring",
        "//topology/complete",
        "//topology/one_peer_exp",
    ],
)

starling_library(
    name = "fit",
    deps = [
        ":cluster",
        ":cluster_cc_proto",
        ":runtime_model",
        ":step_measurements",
        "//core:status",
        "//third_party/glog",
        "//third_party/nlopt",
    ],
)

starling_test(
    name = "fit_test",
    size = "medium",
    deps = [
        ":cluster",
        ":fit",
        ":fit_testing",
        ":runtime_model",
        "//core:status",
        "//topology/alternating_exp_ring",
        "//topology/complete",
        "//topology/one_peer_exp",
    ],
)

starling_library(
    name = "fit_testing",
    testonly = True,
    deps = [
        ":cluster",
        ":cluster_cc_proto",
        ":fit",
        ":step_measurements",
        "//core/files:file_io",
        "//third_party/glog",
        "//third_party/gtest",
    ],
)

# Every held-out size of both published clusters.
starling_test(
    name = "published_fit_test",
    size = "large",
    data = ["published.csv"],
    tags = ["manual", "proof"],
    deps = [
        ":fit_testing",
        "//topology/alternating_exp_ring",
        "//topology/complete",
        "//topology/one_peer_exp",
    ],
)

starling_library(
    name = "simulation_facts",
    visibility = ["//visibility:public"],
    deps = [
        ":cluster_cc_proto",
        "//core:plugin_table",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//core/config:resolve",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "link_fit",
    deps = [
        ":cluster",
        ":cluster_cc_proto",
        ":exchange_costs",
        ":exchange_plan",
        ":link_measurements",
        "//cluster/pipeline:pipeline_run",
        "//cluster/pipeline:placement",
        "//cluster/pipeline:step_time",
        "//core:status",
    ],
)

starling_library(name = "link_measurements", deps = ["//core:status", "//core/files:table"])
