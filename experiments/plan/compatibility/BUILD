load("//core:library.bzl", "starling_library")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//python:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "features",
    deps = [
        "//cluster:simulation_facts",
        "//comm:backend_facts",
        "//core:layout",
        "//core/config:worker_placeholder",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/faults:conditions",
        "//optim:algorithm",
        "//optim:demands",
    ],
)

starling_library(
    name = "compatibility",
    deps = [
        ":features",
        "//core/config:problem",
        "//core/python:part_names",
        "//optim:condition_options",
        "//optim:demands",
    ],
)

starling_library(
    name = "compatibility_text",
    deps = [
        ":compatibility",
        "//core:registry",
        "//core/config:plugin_ref_cc_proto",
        "//optim:algorithm",
    ],
)
