load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "average_model",
    srcs = [],
    deps = [
        ":average_parameters",
        ":mean_statistics",
        "//models:model",
    ],
)

starling_library(
    name = "average_parameters",
    deps = [
        ":consensus_sketch",
        ":on_host",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/ops",
        "//experiments/training:collectives",
        "//optim:algorithm",
        "//optim:param_groups",
    ],
)

starling_library(
    name = "consensus_sketch",
    deps = [
        ":on_host",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/random",
    ],
)

starling_test(
    name = "consensus_sketch_test",
    deps = [
        ":consensus_sketch",
        "//core:buffer",
        "//core:layout",
        "//core/random",
    ],
)

starling_library(
    name = "evaluation_batches",
    deps = [
        "//core:buffer",
        "//core/random",
        "//data:dataset",
    ],
)

starling_test(
    name = "evaluation_batches_test",
    deps = [
        ":evaluation_batches",
        "//data:dataset",
    ],
)

starling_library(
    name = "evaluation_plan",
    deps = [
        "//experiments/plan",
        "//experiments/training:evaluator",
    ],
)

starling_library(
    name = "mean_statistics",
    deps = [
        ":on_host",
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//experiments/training:collectives",
        "//models:fixed_state",
        "//models:model",
        "//optim:param_groups",
    ],
)

starling_library(
    name = "on_host",
    deps = [
        "//core:buffer",
        "//core:digest",
        "//core:state",
        "//core:status",
        "//core/device:host_state",
    ],
)

starling_test(
    name = "memory_test",
    deps = [
        "//comm:backend",
        "//core:buffer",
        "//core:registry",
        "//core:status",
        "//experiments:smallest_run",
        "//experiments/training:trainer",
        "//experiments/training:try_training",
        "//optim:algorithm_base",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "pool_predictions",
    deps = [
        "//core:buffer",
        "//core:status",
        "//experiments/training:collectives",
        "//models:predictions",
    ],
)
