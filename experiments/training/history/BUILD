# Trainers whose members change in mid-step, as faults.change records it.

load("//core:library.bzl", "starling_library")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "elastic_trainer",
    deps = [
        "//comm:streams",
        "//comm/live:members",
        "//core:status",
        "//experiments/plan/compatibility",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/training:peer_pickles",
        "//experiments/training:trainer",
        "//optim:elastic_worker",
    ],
)

starling_library(
    name = "replay_trainer",
    deps = [
        ":elastic_trainer",
        "//comm/live:member_communicator",
        "//comm/live:replayed_members",
        "//core:status",
        "//experiments/training:trainer",
    ],
)
