load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "pipelined_model",
    deps = [
        "//cluster/pipeline:half_passes",
        "//comm:communicator",
        "//comm:stage_streams",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/device:arena",
        "//core/ops",
        "//experiments/plan/pipeline:activation_type",
        "//models:model",
    ],
)

starling_library(
    name = "layer_owners",
    deps = [
        "//comm:sub_communicator",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//experiments/training:collectives",
    ],
)

starling_test(
    name = "layer_owners_test",
    deps = [
        ":layer_owners",
        "//comm:backend",
        "//comm:sub_communicator",
        "//comm/backends/threads",
        "//core:buffer",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//experiments/training:collectives",
    ],
)

starling_test(
    name = "stages_test",
    tags = ["torch"],
    deps = [
        "//cluster/pipeline/placements/in_order",
        "//comm:backend",
        "//comm/backends/sim",
        "//comm/backends/threads",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data/datasets/synthetic_classification",
        "//experiments:smallest_run",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/training:trainer",
        "//experiments/training:try_training",
        "//models/mlp",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/d2",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//optim/algorithms/gradient_tracking",
        "//optim/optimizers/adam",
        "//topology/ring",
    ],
)

starling_test(
    name = "delayed_updates_test",
    tags = ["torch"],
    deps = [
        "//cluster/pipeline/placements/in_order",
        "//comm:backend",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data/datasets/synthetic_classification",
        "//experiments:smallest_run",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/training:trainer",
        "//experiments/training:try_training",
        "//models/torch:torch_model",
        "//optim/algorithms/allreduce",
        "//third_party/protobuf",
        "//third_party/torch",
    ],
)

starling_test(
    name = "unequal_replicas_test",
    more_plugins = True,
    tags = ["torch"],
    deps = [
        "//cluster/pipeline/placements/in_order",
        "//cluster/pipeline/placements/ravnest",
        "//comm:backend",
        "//comm/backends/sim",
        "//comm/backends/threads",
        "//comm/compressors/top_k",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data/datasets/fashion_mnist",
        "//data/datasets/synthetic_classification",
        "//experiments:smallest_run",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/training:trainer",
        "//experiments/training:try_training",
        "//models/mlp",
        "//models/resnet",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//optim/optimizers/adam",
        "//topology/hypercube",
        "//topology/ring",
    ],
)
