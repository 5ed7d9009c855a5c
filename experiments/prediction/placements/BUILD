load("//cluster/pipeline:plugins.bzl", "PLACEMENT_PLUGINS")
load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__"])

starling_library(
    name = "pipeline_prediction",
    deps = [
        "//cluster",
        "//cluster:runtime_model",
        "//cluster/pipeline:pipeline_run",
        "//cluster/pipeline:placement",
        "//cluster/pipeline:step_time",
        "//core:registry",
        "//core:status",
        "//experiments/plan:check_experiment",
        "//experiments/plan:simulated_parts",
        "//experiments/plan/pipeline:activation_type",
        "//experiments/plan/pipeline:placing",
        "//experiments/plan/pipeline:stages",
        "//experiments/prediction:predict",
        "//experiments/prediction:turns",
        "//topology/analysis",
    ],
)

starling_library(
    name = "placement_advice",
    deps = [
        ":pipeline_prediction",
        "//cluster",
        "//cluster:simulation_facts",
        "//cluster/pipeline:placement",
        "//cluster/pipeline:placement_cost",
        "//cluster/pipeline:step_time",
        "//cluster/pipeline:worker_links",
        "//core:registry",
        "//core:status",
        "//core/files:json",
        "//experiments/output:columns",
        "//experiments/prediction:predict",
    ],
)

starling_test(
    name = "placement_advice_test",
    deps = PLACEMENT_PLUGINS + [
        ":pipeline_prediction",
        ":placement_advice",
        "//cluster",
        "//core:status",
        "//core/config:resolve",
        "//core/files:json",
        "//optim/algorithms/allreduce",
    ],
)
