load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "target_weights",
    deps = [
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//experiments/training:collectives",
        "//third_party/glog",
    ],
)

starling_test(
    name = "target_weights_test",
    deps = [":target_weights", "//core:status", "//optim/testing:algorithm_testing"],
)

starling_library(
    name = "rescue",
    deps = [
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/ops",
        "//data:dataset",
        "//models:model",
    ],
)

starling_test(
    name = "rescue_test",
    deps = [
        ":rescue",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//data:dataset",
        "//models:model",
    ],
)

starling_library(
    name = "loss_scale",
    batched = False,  # ASan runs its test, and would compile the batches of the whole trainer for it.
    visibility = ["//:__subpackages__"],
    deps = [
        "//comm:communicator",
        "//comm:streams",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//core/device:arena",
        "//core/device:deferred_number",
        "//core/ops",
    ],
)

starling_test(
    name = "loss_scale_test",
    deps = [
        ":loss_scale",
        "//core:state_tensors",
        "//core:status",
        "//optim/testing:algorithm_testing",
    ],
)

starling_library(
    name = "step_gradient",
    deps = [
        ":loss_scale",
        ":rescue",
        ":target_weights",
        "//cluster/pipeline:half_passes",
        "//comm:communicator",
        "//comm:streams",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//core/device:arena",
        "//core/device:deferred_number",
        "//core/ops",
        "//core/ops:norm_clip",
        "//core/random",
        "//experiments/plan",
        "//experiments/training:batch_loader",
        "//experiments/training:collectives",
        "//experiments/training:step_source",
        "//models:model",
    ],
)

starling_library(
    name = "second_gradient",
    deps = [
        ":step_gradient",
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//experiments/plan",
        "//experiments/training:collectives",
        "//experiments/training:training_batches",
        "//models:model",
        "//optim:item_visitor",
    ],
)

starling_library(
    name = "gradient_norm",
    deps = [
        "//core:buffer",
        "//core:status",
        "//core/device:arena",
        "//core/ops",
        "//core/random",
        "//experiments/plan",
        "//experiments/training:collectives",
        "//models:model",
        "//optim:item_visitor",
    ],
)
