load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

plugin_library(
    name = "hadamard",
    srcs = [
        "hadamard.cc",
        "hadamard_gpu.h",
        "hadamard_kernel.cc",
        "hadamard_kernel.h",
    ],
    cuda_srcs = ["hadamard_gpu.cu"],
    interface = "//comm:compressor",
    test_deps = [
        "//comm:block_layout",
        "//comm:blockwise_compressor",
        "//comm/testing:compressor_conformance",
        "//core:create_from_text",
        "//core/ops",
        "//core/random",
    ],
    deps = [
        "//comm:block_layout",
        "//comm:blockwise_compressor",
        "//comm:compressor_kernels",
        "//comm/compressors:messages",
        "//comm/compressors:rotated_block",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/ops",
        "//core/ops:fused_pass",
        "//core/ops:vector",
        "//core/random",
    ],
)

cuda_kernels(
    name = "kernels",
    srcs = ["hadamard_gpu.cu"],
    hdrs = ["hadamard_gpu.h"],
    visibility = ["//:__subpackages__"],
    deps = [
        "//comm:blockwise_compressor",
        "//comm:compressor_kernels",
        "//comm/compressors:rotated_block",
        "//core/device/cuda:launch_headers",
    ],
)
