load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

plugin_library(
    name = "random_k",
    srcs = ["random_k.cc", "random_k_gpu.h"],
    cuda_srcs = ["random_k_gpu.cu"],
    interface = "//comm:compressor",
    test_deps = ["//comm/testing:compressor_conformance"],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:messages",
        "//core:status",
        "//core/ops",
        "//core/random:random_words",
    ],
)

cuda_kernels(
    name = "kernels",
    srcs = ["random_k_gpu.cu"],
    hdrs = ["random_k_gpu.h"],
    visibility = ["//:__subpackages__"],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:messages",
        "//core/device/cuda:launch_headers",
    ],
)
