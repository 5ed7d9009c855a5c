load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

# The batches of a worker, read ahead where it computes on a device.
starling_library(
    name = "batch_loader",
    deps = [
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
        "//data:dataset",
        "//third_party/glog",
    ],
)

starling_test(
    name = "batch_loader_test",
    deps = [
        ":batch_loader",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:pretend_device",
        "//core/ops",
        "//data:dataset",
    ],
)

starling_library(
    name = "collectives",
    deps = [
        "//comm:communicator",
        "//comm:streams",
        "//core:buffer",
        "//core:layout",
        "//core:status",
    ],
)

starling_test(
    name = "collectives_test",
    deps = [":collectives", "//core:status", "//optim/testing:algorithm_testing"],
)

starling_library(
    name = "evaluator",
    deps = [
        "//core:status",
        "//data:bleu",
        "//data:dataset",
        "//data:own_examples",
        "//data:translations",
        "//data/parts:joined",
        "//experiments/record:run_result",
        "//experiments/training/measure:average_model",
        "//experiments/training/measure:evaluation_batches",
        "//experiments/training/measure:pool_predictions",
        "//models:model",
        "//models:predictions",
        "//models:user_metric",
    ],
)

starling_test(
    name = "evaluator_test",
    deps = [
        ":evaluator",
        "//comm:backend",
        "//comm/backends/threads",
        "//core:layout",
        "//core:registry",
        "//core:state",
        "//core:status",
        "//data:bleu",
        "//data:translations",
        "//optim:algorithm_base",
    ],
)

starling_library(
    name = "step_source",
    srcs = [],
    deps = ["//core:state", "//optim:take_step", "//optim:worker"],
)

starling_library(
    name = "worker_model",
    deps = [
        ":collectives",
        "//comm:streams",
        "//comm:sub_communicator",
        "//core:buffer",
        "//core:status",
        "//core/random",
        "//experiments/plan",
        "//experiments/plan/pipeline:activation_type",
        "//experiments/training/pipeline:layer_owners",
        "//experiments/training/pipeline:pipelined_model",
        "//models:starting_weights",
        "//optim:engine",
    ],
)

starling_library(
    name = "training_batches",
    deps = [
        ":batch_loader",
        ":collectives",
        "//cluster/pipeline:half_passes",
        "//core:status",
        "//core/random",
        "//data:flip_labels",
        "//data:sampler",
        "//experiments/plan",
        "//experiments/plan/faults:conditions",
        "//experiments/training/features:remote_features",
    ],
)

starling_library(
    name = "peer_pickles",
    srcs = [],
    deps = ["//core:state", "//core:status", "//models:model"],
)

starling_library(
    name = "attendance",
    deps = [
        ":collectives",
        ":peer_pickles",
        ":step_source",
        "//comm:backend_facts",
        "//comm:streams",
        "//core:status",
        "//experiments/plan:mixing_plan",
        "//models:model",
        "//optim:engine",
    ],
)

starling_library(
    name = "round_statistics",
    deps = [
        ":collectives",
        "//comm:streams",
        "//core:status",
        "//core/ops",
        "//experiments/plan",
        "//experiments/training/measure:mean_statistics",
        "//experiments/training/measure:on_host",
        "//models:model",
        "//optim:exact_average",
        "//optim:param_groups",
        "//optim:round_conditions",
        "//optim:worker",
    ],
)

starling_library(
    name = "idle_client",
    deps = [
        "//comm:colocation",
        "//comm:communicator",
        "//comm:compute_slots",
        "//core:status",
        "//core/ops",
        "//experiments/plan",
        "//optim:engine",
        "//optim:round_conditions",
        "//optim:server_state",
    ],
)

starling_library(
    name = "trainer",
    deps = [
        ":attendance",
        ":check_layouts",
        ":collectives",
        ":evaluator",
        ":idle_client",
        ":layer_problems",
        ":round_statistics",
        ":step_source",
        ":training_batches",
        ":worker_model",
        "//comm:communicator",
        "//comm:first_cause",
        "//core:state",
        "//core:status",
        "//data/parts:joined",
        "//experiments/monitor",
        "//experiments/monitor:overhead_meter",
        "//experiments/monitor:step_report",
        "//experiments/plan",
        "//experiments/plan:check_metrics",
        "//experiments/plan/pace:position",
        "//experiments/record:digest_trail",
        "//experiments/record:target",
        "//experiments/training/checkpoint",
        "//experiments/training/checkpoint:frozen_weights",
        "//experiments/training/checkpoint:run_start_cc_proto",
        "//experiments/training/gradient:gradient_norm",
        "//experiments/training/gradient:second_gradient",
        "//experiments/training/gradient:step_gradient",
        "//experiments/training/measure:average_model",
        "//experiments/training/measure:evaluation_plan",
        "//experiments/training/measure:on_host",
        "//experiments/training/pace",
        "//experiments/training/pace:lockstep",
        "//experiments/training/pace:own_pace",
        "//optim:buffer_weights",
        "//optim:engine",
    ],
)

starling_library(
    name = "try_training",
    testonly = True,
    deps = [
        ":trainer",
        "//comm:backend",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/record:run_result",
    ],
)

starling_test(
    name = "trainer_test",
    deps = [
        ":trainer",
        ":try_training",
        "//comm:backend",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//core/ops",
        "//experiments:smallest_run",
        "//experiments/plan:resolve_experiment",
        "//optim:algorithm_base",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/gossip",
        "//third_party/protobuf",
        "//topology/ring",
    ],
)

starling_test(
    name = "absence_test",
    deps = [
        ":trainer",
        "//comm:backend",
        "//core:registry",
        "//core:state_tensors",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/gossip",
        "//optim/algorithms/gradient_tracking",
        "//optim/algorithms/sgp",
        "//topology/ring",
    ],
)

starling_test(
    name = "graph_training_test",
    deps = [
        ":trainer",
        ":try_training",
        "//comm:backend",
        "//comm/backends/sim",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data/datasets/block_model",
        "//data/partitions/random_nodes",
        "//experiments:smallest_run",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//models:model",
        "//optim/algorithms/allreduce",
        "//third_party/protobuf",
    ],
)

starling_library(name = "check_layouts", deps = [":collectives", "//core:layout", "//core:status"])

starling_library(
    name = "layer_problems",
    deps = [
        ":step_source",
        "//comm:communicator",
        "//core:buffer",
        "//core:layout",
        "//core:least_squares",
        "//core:status",
        "//core/ops",
        "//core/random",
        "//data:dataset",
        "//experiments/plan",
        "//models:model",
    ],
)

starling_test(
    name = "layer_problems_test",
    deps = [
        ":layer_problems",
        ":trainer",
        ":try_training",
        "//comm:backend",
        "//comm/backends/sim",
        "//core:diagonal_least_squares",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data/partitions/dirichlet",
        "//experiments:smallest_run",
        "//experiments/plan:plan_text",
        "//experiments/plan:resolve_experiment",
        "//optim/algorithms/dssfn",
        "//third_party/protobuf",
        "//topology/ring",
    ],
)

starling_test(
    name = "idle_client_test",
    tags = ["torch"],
    deps = [
        ":try_training",
        "//core:test_sample",
        "//core/random",
        "//data/datasets/synthetic_classification",
        "//experiments:smallest_run",
        "//models/mlp",
        "//optim/algorithms/diloco",
    ],
)

starling_test(
    name = "conditions_test",
    tags = ["torch"],
    deps = [
        ":try_training",
        "//data/datasets/synthetic_classification",
        "//data/partitions/shards",
        "//experiments:smallest_run",
        "//experiments/plan:plan_text",
        "//models/mlp",
        "//optim/algorithms/gossip",
        "//topology/ring",
    ],
)
