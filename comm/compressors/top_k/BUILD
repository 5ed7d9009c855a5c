load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

plugin_library(
    name = "top_k",
    srcs = [
        "sender_weights.h",
        "top_k.cc",
        "top_k_gpu.h",
        "top_k_kernel.cc",
        "top_k_kernel.h",
    ],
    cuda_srcs = ["top_k_gpu.cu"],
    interface = "//comm:compressor",
    test_deps = [
        "//comm/compressors/bins",
        "//comm/compressors/quantize",
        "//comm/compressors/sign",
        "//comm/testing:compressor_conformance",
    ],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:messages",
        "//comm/compressors:scratch",
        "//comm/compressors:tiling",
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//core/ops:number",
        "//core/ops:vector",
    ],
)

cuda_kernels(
    name = "kernels",
    srcs = ["top_k_gpu.cu"],
    hdrs = ["sender_weights.h", "top_k_gpu.h"],
    visibility = ["//:__subpackages__"],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:messages",
        "//core/device/cuda:launch_headers",
    ],
)
