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

cuda_kernels(
    name = "script_compressors",
    srcs = ["script_compressors.cu"],
    visibility = ["//python/native:__pkg__"],
    deps = [
        "//comm:blockwise_compressor",
        "//comm:compressor_kernels",
        "//core/device/cuda:script_sums",
    ],
)
