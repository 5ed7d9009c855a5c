load("//core:library.bzl", "starling_library", "starling_proto")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "checkpoint",
    deps = [
        ":run_start_cc_proto",
        "//comm:backend_facts",
        "//comm:communicator",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:state_tensors",
        "//core:status",
        "//core/config:text",
        "//core/device:host_state",
        "//core/files:safetensors",
        "//core/ops",
        "//experiments/monitor",
        "//experiments/plan",
        "//experiments/record:era_log",
        "//experiments/record/checkpoints:checkpoint_directory",
        "//experiments/training:collectives",
        "//experiments/training:evaluator",
        "//models:model",
        "//third_party/glog",
    ],
)

starling_proto(name = "run_start")
