load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

plugin_library(
    name = "quantize",
    srcs = [
        "quantize.cc",
        "quantize_gpu.h",
        "quantize_kernel.cc",
        "quantize_kernel.h",
    ],
    cuda_srcs = ["quantize_gpu.cu"],
    interface = "//comm:compressor",
    test_deps = ["//comm/testing:compressor_conformance"],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:codes",
        "//comm/compressors:messages",
        "//core:buffer",
        "//core:status",
        "//core/ops:number",
        "//core/ops:vector",
        "//core/random:random_words",
    ],
)

cuda_kernels(
    name = "kernels",
    srcs = ["quantize_gpu.cu"],
    hdrs = ["quantize_gpu.h", "quantize_kernel.h"],
    visibility = ["//:__subpackages__"],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:codes",
        "//core:buffer",
        "//core/device/cuda:launch_headers",
    ],
)
