load("//core:library.bzl", "starling_library", "starling_test")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

package(default_visibility = ["//experiments:__subpackages__", "//python:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "agreement",
    deps = [
        "//core/python:part_names",
        "//core:status",
        "//core/config:problem",
        "//core/config:text",
        "//experiments/plan:mixing_plan",
        "//optim:disagreement",
    ],
)

starling_test(
    name = "agreement_test",
    deps = [
        ":agreement",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/d2",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//topology/complete",
        "//topology/one_peer_exp",
        "//topology/ring",
    ],
)

starling_library(
    name = "dry_engine",
    deps = [
        "//comm:communicator",
        "//comm:sub_communicator",
        "//core:diagonal_least_squares",
        "//core:layout",
        "//core:status",
        "//experiments/plan:mixing_plan",
        "//experiments/plan/pipeline:stages",
        "//optim:engine",
    ],
)

starling_library(
    name = "memory_estimate",
    deps = [
        ":dry_engine",
        "//comm:backend",
        "//comm/rehearsal",
        "//core:buffer",
        "//core:registry",
        "//core:status",
        "//core/ops",
        "//experiments/plan",
    ],
)

starling_library(
    name = "rehearsal",
    deps = [":verify_mixing", "//core:status", "//core/config:problem", "//experiments/plan"],
)

starling_library(
    name = "verify_mixing",
    deps = [
        ":agreement",
        ":dry_engine",
        "//comm:backend_facts",
        "//comm:communicator",
        "//comm/rehearsal:rehearsed_workers",
        "//core/python:part_names",
        "//core:status",
        "//core/config:problem",
        "//experiments/plan:mixing_plan",
        "//experiments/plan/faults",
        "//experiments/plan/pipeline:stages",
        "//experiments/training:collectives",
        "//experiments/training/measure:average_parameters",
        "//experiments/training/pace:lockstep",
        "//experiments/training/pace:own_pace",
        "//topology",
        "//topology:repair",
        "//topology/analysis",
        "//topology/analysis:verify",
    ],
)

starling_test(
    name = "rehearsal_test",
    deps = [
        ":rehearsal",
        ":verify_mixing",
        "//comm/backends/nccl:facts",
        "//core:registry",
        "//core:status",
        "//core/config:resolve",
        "//core/config:text",
        "//experiments:smallest_run",
        "//experiments/plan:resolve_experiment",
        "//optim:algorithm_base",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/gossip",
        "//third_party/protobuf",
        "//topology",
        "//topology/ring",
    ],
)

starling_test(
    name = "rehearse_all_test",
    size = "medium",
    deps = ALGORITHM_PLUGINS + TOPOLOGY_PLUGINS + [
        "//experiments:smallest_run",
        ":rehearsal",
        "//comm/backends/nccl:facts",
        "//core:registry",
        "//core:test_sample",
        "//core/config:text",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//optim:algorithm",
        "//topology",
    ],
)

starling_library(
    name = "trial",
    deps = [
        ":metric_trial",
        ":stack_trial",
        "//cluster:simulation_facts",
        "//core:buffer",
        "//core:status",
        "//core/config:problem",
        "//core/random",
        "//data:dataset",
        "//data/parts:joined",
        "//experiments/plan",
        "//experiments/training/measure:evaluation_plan",
        "//models:model",
    ],
)

starling_test(
    name = "trial_test",
    deps = [
        ":trial",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data:dataset",
        "//data:translations",
        "//experiments:smallest_run",
        "//experiments/plan:resolve_experiment",
        "//models:model",
        "//optim/algorithms/allreduce",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "against_pytorch",
    deps = [
        "//core:state_tensors",
        "//core:status",
        "//core/ops",
        "//core/random",
        "//data:first_examples",
        "//data/parts:joined",
        "//experiments/plan",
        "//experiments/plan:make_plugin",
        "//models:plain_module",
    ],
)

starling_library(
    name = "stack_trial",
    deps = [
        "//core:buffer",
        "//core:status",
        "//core/config:problem",
        "//core/ops",
        "//core/random",
        "//data/parts:joined",
        "//experiments/plan",
        "//experiments/training/measure:on_host",
        "//models:model",
    ],
)

starling_library(
    name = "metric_trial",
    deps = [
        "//core:status",
        "//data:dataset",
        "//data:own_examples",
        "//experiments/plan",
        "//experiments/training/measure:evaluation_plan",
        "//models:model",
        "//models:predictions",
        "//models:user_metric",
    ],
)
