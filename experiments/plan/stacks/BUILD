load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "worker_stack",
    deps = [
        "//comm:compute_pool",
        "//comm:compute_slots",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//models:model",
    ],
)

starling_library(
    name = "stacked_model",
    deps = [
        ":worker_stack",
        "//comm:colocation",
        "//comm:communicator",
        "//core:buffer",
        "//core:status",
        "//models:model",
        "//models:model_wrapper",
        "//third_party/glog",
    ],
)

starling_test(
    name = "worker_stack_test",
    deps = [
        ":worker_stack",
        "//comm:compute_pool",
        "//comm:compute_slots",
        "//models:model",
    ],
)
