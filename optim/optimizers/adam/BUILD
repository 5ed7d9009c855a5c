load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

# Registers "adam" and "adamw".
plugin_library(
    name = "adam",
    srcs = ["adam.cc", "adam_kernel.cc", "adam_kernel.h", "adam_rule-inl.h"],
    cuda_srcs = ["adam_kernel.cu"],
    interface = "//optim:optimizer",
    test_deps = ["//core:create_from_text", "//optim/testing:optimizer_conformance"],
    deps = [
        "//core/ops:fused_pass",
        "//optim/optimizers:adam_rule",
        "//optim/optimizers:fused_optimizer",
    ],
)

cuda_kernels(
    name = "script_adam",
    srcs = ["script_adam.cu"],
    hdrs = ["adam_kernel.h", "adam_rule-inl.h"],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//core/device/cuda:script_sums",
        "//core/ops:fused_pass",
        "//optim/optimizers:adam_rule",
    ],
)
