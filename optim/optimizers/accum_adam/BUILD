load("//core:library.bzl", "starling_library")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

# Registers "accum_adam" and "accum_adamw".
plugin_library(
    name = "accum_adam",
    srcs = [
        "accum_adam.cc",
        "accum_adam_kernel.cc",
        "accum_adam_kernel.h",
        "accum_adam_rule-inl.h",
    ],
    cuda_srcs = ["accum_adam_kernel.cu"],
    interface = "//optim:optimizer",
    test_deps = [
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//optim/testing:optimizer_conformance",
    ],
    deps = [
        "//core/ops:fused_pass",
        "//optim/optimizers:adam_rule",
        "//optim/optimizers:fused_optimizer",
    ],
)

cuda_kernels(
    name = "script_accum_adam",
    srcs = ["script_accum_adam.cu"],
    hdrs = [
        "accum_adam_kernel.h",
        "accum_adam_rule-inl.h",
    ],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//core/device/cuda:script_sums",
        "//core/ops:fused_pass",
        "//optim/optimizers:adam_rule",
    ],
)

starling_library(
    name = "benchmark_step",
    testonly = True,
    srcs = [],
    visibility = ["//tests:__subpackages__"],
    deps = [
        ":accum_adam",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//core:take_turns",
        "//core/ops",
        "//optim:optimizer",
    ],
)

cc_binary(
    name = "accum_adam_benchmark",
    testonly = True,
    srcs = ["accum_adam_benchmark.cc"],
    tags = ["benchmark", "manual"],
    deps = [
        ":benchmark_step",
        "//core:buffer",
        "//core/ops",
        "//core/ops:cpu",
        "//third_party/glog",
    ],
)
