load("//core:library.bzl", "starling_proto")
load("//core:plugin.bzl", "plugin_library")

exports_files(["sign_gpu.cu"], visibility = ["//tests/gpu:__pkg__"])

starling_proto(
    name = "one_bit",
    deps = ["//core/config:options_proto"],
)

# Registers "sign" and "one_bit".
plugin_library(
    name = "sign",
    srcs = [
        "one_bit.cc",
        "sign.cc",
        "sign_gpu.h",
        "sign_kernel.cc",
        "sign_kernel.h",
    ],
    cuda_srcs = ["sign_gpu.cu"],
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
        "//core/ops",
        "//core/ops:vector",
    ],
)
