load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//comm/compressors:__subpackages__"])

# What several compressors need.

starling_library(name = "codes")

starling_test(name = "codes_test", deps = [":codes"])

starling_library(
    name = "messages",
    visibility = ["//comm/compressors:__subpackages__", "//python/parts:__pkg__"],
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
