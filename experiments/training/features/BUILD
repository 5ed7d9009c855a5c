load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__"])

starling_library(
    name = "remote_features",
    deps = [
        "//comm:communicator",
        "//comm:streams",
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//data:dataset",
        "//data:graph",
        "//experiments/training:collectives",
        "//third_party/glog",
    ],
)

starling_test(
    name = "remote_features_test",
    deps = [
        ":remote_features",
        "//comm:communicator",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data:dataset",
        "//data:graph",
        "//data/datasets/block_model",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/training:collectives",
        "//optim/testing:algorithm_testing",
    ],
)
