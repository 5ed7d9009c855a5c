load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "batches",
    deps = [
        "//core:registry",
        "//core:status",
        "//core/config:problem",
        "//core/config:text",
        "//core/config:worker_placeholder",
        "//data:dataset",
        "//data:feature_view",
        "//data:partition",
        "//data:token_sampler",
        "//data/parts:joined",
        "//data/parts:open",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/faults:conditions",
        "//experiments/plan/pipeline:stages",
    ],
)

starling_library(
    name = "check_batches",
    deps = [
        "//core/config:problem",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/pipeline:stages",
    ],
)

starling_test(
    name = "token_batches_test",
    deps = [
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data:dataset",
        "//experiments/plan",
        "//experiments/plan:plan_text",
        "//experiments/plan:resolve_experiment",
        "//experiments:smallest_run",
        "//optim/algorithms/allreduce",
        "//third_party/protobuf",
    ],
)
