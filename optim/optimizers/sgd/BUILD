load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

plugin_library(
    name = "sgd",
    srcs = ["sgd.cc", "sgd_kernel.cc", "sgd_kernel.h", "sgd_rule-inl.h"],
    cuda_srcs = ["sgd_kernel.cu"],
    interface = "//optim:optimizer",
    test_deps = ["//core:create_from_text", "//optim/testing:optimizer_conformance"],
    deps = ["//core/ops:fused_pass", "//optim/optimizers:fused_optimizer"],
)

cuda_kernels(
    name = "script_sgd",
    srcs = ["script_sgd.cu"],
    hdrs = ["sgd_kernel.h", "sgd_rule-inl.h"],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//core/device/cuda:script_sums",
        "//core/ops:fused_pass",
    ],
)
