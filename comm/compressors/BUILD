load("//core:library.bzl", "starling_library", "starling_test")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

package(default_visibility = ["//comm/compressors:__subpackages__"])

exports_files(["messages.cc"], visibility = ["//python/native:__pkg__"])

# What several compressors need.

starling_library(name = "codes")

starling_test(name = "codes_test", deps = [":codes"])

starling_library(
    name = "messages",
    visibility = ["//comm/compressors:__subpackages__", "//python:__subpackages__"],
    deps = ["//core:buffer", "//core:layout"],
)

starling_library(
    name = "rotated_block",
    srcs = [],
    hdrs = ["rotated_block.h", "rotated_block-inl.h", "rotated_rounding-inl.h"],
    deps = [
        "//core:buffer",
        "//core/device:host_device",
        "//core/ops:fused_pass",
        "//core/ops:vector",
        "//core/random:philox",
    ],
)

starling_library(name = "tiling", srcs = [], deps = ["//core:layout"])

starling_library(name = "scratch", deps = ["//core:buffer"])

starling_test(name = "scratch_test", deps = [":scratch", "//core:buffer"])

# The C functions through which a script launches the compressors' kernels.

cuda_kernels(
    name = "script_blocks",
    srcs = ["script_blocks.cu"],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//comm/compressors/hadamard:kernels",
        "//comm/compressors/tiled_hadamard:gpu_codec",
        "//core/device/cuda:script_sums",
    ],
)

cuda_kernels(
    name = "script_vectors",
    srcs = ["script_vectors.cu"],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//comm/compressors/hadamard:kernels",
        "//comm/compressors/quantize:kernels",
        "//comm/compressors/random_k:kernels",
        "//comm/compressors/sign:kernels",
        "//comm/compressors/top_k:kernels",
        "//core/device/cuda:script_sums",
    ],
)
