load("//core:library.bzl", "starling_library", "starling_test")
load("//third_party/cuda:cuda_library.bzl", "CUDA_ONLY", "WITHOUT_CUDA", "cuda_kernels", "cuda_library")

package(default_visibility = ["//:__subpackages__"])

# Linked into a program, the device that it has.
cuda_library(
    name = "cuda",
    srcs = ["cuda_device.cu"],
    hdrs = ["matrix_product.cuh", "reductions.cuh"],
    alwayslink = True,
    deps = [
        ":launch",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:elements",
        "//core/device:extensions",
        "//third_party/absl",
        "//third_party/glog",
    ],
)

# For .cu files of plug-ins.
starling_library(
    name = "launch",
    srcs = [],
    hdrs = ["block.cuh", "fused_pass.cuh", "launch.cuh"],
    target_compatible_with = CUDA_ONLY,
    visibility = ["//visibility:public"],
    deps = [":launch_headers", "//third_party/cuda"],
)

# The same for a library that brings its own CUDA runtime.
starling_library(
    name = "launch_headers",
    srcs = [],
    hdrs = ["block.cuh", "fused_pass.cuh", "launch.cuh"],
    deps = [
        "//core:buffer",
        "//core/device",
        "//core/device:elements",
        "//core/ops:fused_pass",
        "//third_party/glog",
    ],
)

# With the headers that all kernels of a script share.
cuda_kernels(
    name = "script_sums",
    srcs = ["script_sums.cu"],
    hdrs = ["list_rules.cuh", "script_library.cuh", "tensor_lists.cuh"],
    deps = [":launch_headers", "//core:buffer", "//core/device", "//core/device:elements"],
)

# The device with the host as the card, for tests.
starling_library(
    name = "on_host",
    testonly = True,
    srcs = [":cuda_device_as_cc", "on_host/cuda_on_host.cc"],
    hdrs = [
        "block.cuh",
        "fused_pass.cuh",
        "launch.cuh",
        "matrix_product.cuh",
        "on_host/cuda_runtime.h",
        "reductions.cuh",
    ],
    includes = ["on_host"],
    target_compatible_with = WITHOUT_CUDA,
    deps = [
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:elements",
        "//core/device:extensions",
        "//core/ops:fused_pass",
        "//third_party/glog",
    ],
    alwayslink = True,
)

starling_test(
    name = "cuda_device_test",
    target_compatible_with = WITHOUT_CUDA,
    deps = [
        ":on_host",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
    ],
)

genrule(
    name = "cuda_device_as_cc",
    srcs = ["cuda_device.cu"],
    outs = ["on_host/cuda_device.cc"],
    cmd = "cp $< $@",
)
