load("//core:library.bzl", "starling_library", "starling_test")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "faults",
    deps = [
        "//core/config:problem",
        "//experiments/plan:experiment_cc_proto",
        "//optim:worker",
        "//third_party/protobuf",
        "//topology",
        "//topology:repair",
    ],
)

starling_test(
    name = "faults_test",
    deps = [
        ":faults",
        "//comm:backend_facts",
        "//comm/backends/nccl:facts",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
        "//experiments/plan",
        "//experiments/plan:plan_text",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/compatibility",
        "//optim:algorithm_base",
        "//third_party/protobuf",
        "//topology/ring",
    ] + ALGORITHM_PLUGINS,
)

starling_library(name = "take_part", deps = ["//comm:faults_cc_proto"])

starling_test(name = "take_part_test", deps = [":take_part"])

starling_library(
    name = "conditions",
    deps = [
        "//core/config:problem",
        "//core/random",
        "//experiments/plan:experiment_cc_proto",
        "//optim:condition_options",
    ],
)
