load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__"])

starling_library(
    name = "pace",
    deps = [
        "//core:state",
        "//core:status",
        "//experiments/record:reported_step",
        "//optim:worker",
    ],
)

starling_library(
    name = "lockstep",
    deps = [
        ":pace",
        "//experiments/plan:mixing_plan",
        "//experiments/plan/pace:position",
    ],
)

starling_library(
    name = "own_pace",
    deps = [
        ":pace",
        "//comm:communicator",
        "//comm:compute_slots",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//experiments/plan:mixing_plan",
        "//experiments/plan/pace:position",
        "//experiments/record:lap_log",
        "//experiments/record:reported_step",
        "//experiments/training:collectives",
        "//optim:worker",
    ],
)

# Whole runs, on the backends "sim" and "threads".
starling_test(
    name = "own_pace_test",
    deps = [
        ":own_pace",
        "//comm/backends/sim",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//core/files:test_files",
        "//experiments:smallest_run",
        "//experiments/plan",
        "//experiments/plan:resolve_experiment",
        "//experiments/record:lap_log",
        "//experiments/training/run",
        "//experiments/training/run:resume",
        "//models:model",
        "//optim/algorithms/diloco",
        "//optim/algorithms/gossip",
        "//optim/algorithms/sgp",
        "//third_party/protobuf",
        "//topology/ring",
    ],
)
