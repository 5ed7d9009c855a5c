load("//core:library.bzl", "starling_proto")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

starling_proto(
    name = "one_bit",
    deps = ["//core/config:options_proto"],
)

# Registers "sign" and "one_bit".
plugin_library(
    name = "sign",
    srcs = [
        "one_bit.cc",
        "one_bit_means.h",
        "sign.cc",
        "sign_gpu.h",
        "sign_kernel.cc",
        "sign_kernel.h",
    ],
    cuda_srcs = ["one_bit_gpu.cu", "sign_gpu.cu"],
    interface = "//comm:compressor",
    test_deps = ["//comm/testing:compressor_conformance"],
    deps = [
        ":one_bit_cc_proto",
        "//comm:compressor_kernels",
        "//comm/compressors:codes",
        "//comm/compressors:messages",
        "//comm/compressors:scratch",
        "//core:buffer",
        "//core:status",
        "//core/device:host_device",
        "//core/ops",
        "//core/ops:vector",
    ],
)

cuda_kernels(
    name = "kernels",
    srcs = ["sign_gpu.cu"],
    hdrs = ["sign_gpu.h"],
    visibility = ["//:__subpackages__"],
    deps = [
        "//comm:compressor_kernels",
        "//comm/compressors:codes",
        "//core/device/cuda:launch_headers",
    ],
)

cuda_kernels(
    name = "one_bit_kernels",
    srcs = ["one_bit_gpu.cu"],
    hdrs = ["one_bit_means.h"],
    visibility = ["//:__subpackages__"],
    deps = [":kernels", "//core/device:host_device"],
)
