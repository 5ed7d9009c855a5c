load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "activation_type",
    deps = [
        "//core:buffer",
        "//experiments/plan:experiment_cc_proto",
    ],
)

starling_library(
    name = "stages",
    deps = [
        "//cluster/pipeline:half_passes",
        "//cluster/pipeline:placement",
        "//core/config:problem",
        "//experiments/plan:experiment_cc_proto",
        "//topology",
    ],
)

starling_library(
    name = "placing",
    deps = [
        ":activation_type",
        ":stages",
        "//cluster",
        "//cluster:cluster_cc_proto",
        "//cluster:simulation_facts",
        "//cluster/pipeline:placement",
        "//comm:compressor",
        "//core:buffer",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//experiments/plan:check_experiment",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:mixing_plan",
        "//experiments/plan:simulated_parts",
        "//optim:algorithm",
        "//optim:quantized_average",
    ],
)
