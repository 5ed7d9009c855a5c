load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "stages",
    deps = [
        "//cluster",
        "//cluster:simulation_facts",
        "//cluster/pipeline:half_passes",
        "//cluster/pipeline:placement",
        "//core:buffer",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/config:problem",
        "//experiments/plan:experiment_cc_proto",
        "//topology",
    ],
)
