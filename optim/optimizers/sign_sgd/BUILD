load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

plugin_library(
    name = "sign_sgd",
    srcs = ["sign_sgd.cc", "sign_sgd_kernel.cc", "sign_sgd_kernel.h", "sign_sgd_rule-inl.h"],
    cuda_srcs = ["sign_sgd_kernel.cu"],
    interface = "//optim:optimizer",
    test_deps = [
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//core/ops:testing",
        "//optim/testing:optimizer_conformance",
    ],
    deps = ["//core/ops:fused_pass", "//optim/optimizers:fused_optimizer"],
)

cuda_kernels(
    name = "script_sign_sgd",
    srcs = ["script_sign_sgd.cu"],
    hdrs = ["sign_sgd_kernel.h", "sign_sgd_rule-inl.h"],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//core/device/cuda:script_sums",
        "//core/ops:fused_pass",
    ],
)
