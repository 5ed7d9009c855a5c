load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "checkpoint",
    deps = [
        ":frozen_weights",
        ":run_start_cc_proto",
        ":worker_file",
        "//comm:backend_facts",
        "//comm:communicator",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:state_tensors",
        "//core:status",
        "//core/config:text",
        "//core/device:host_state",
        "//core/files:file_io",
        "//core/files:safetensors",
        "//core/files:safetensors_parts",
        "//data/parts:record",
        "//experiments/monitor",
        "//experiments/monitor:overhead_meter",
        "//experiments/plan",
        "//experiments/plan/migration:format",
        "//experiments/record/checkpoints:average_of_files",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/record/checkpoints:go_back",
        "//experiments/record/checkpoints:saved_step",
        "//experiments/training:collectives",
        "//experiments/training/measure:average_model",
        "//experiments/training/measure:on_host",
        "//models:model",
        "//optim:param_groups",
    ],
)

starling_library(
    name = "frozen_weights",
    deps = [
        ":run_start_cc_proto",
        "//core:state_tensors",
        "//core:status",
        "//core/device:host_state",
        "//core/files:safetensors",
        "//core/ops",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/training/measure:on_host",
        "//models:model",
    ],
)

starling_test(
    name = "frozen_weights_test",
    deps = [
        "//core:registry",
        "//core:status",
        "//core/files:file_io",
        "//core/files:safetensors_parts",
        "//core/ops",
        "//experiments:smallest_run",
        "//experiments/record/checkpoints:find_weights",
        "//experiments/training:try_training",
        "//experiments/training/run",
        "//models:model",
        "//optim/algorithms/gossip",
        "//third_party/protobuf",
        "//topology/ring",
    ],
)

starling_library(
    name = "worker_file",
    deps = [
        "//core:layout",
        "//core:state",
        "//core:state_tensors",
        "//core:status",
        "//core/files:safetensors",
        "//experiments/training/measure:on_host",
    ],
)

starling_proto(name = "run_start")
