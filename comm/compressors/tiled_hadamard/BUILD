load("//core:library.bzl", "starling_library")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "cuda_kernels")

exports_files(
    ["tiled_hadamard_gpu.cu"],
    visibility = ["//tests/gpu:__pkg__"],
)

starling_library(
    name = "format",
    srcs = [],
    hdrs = [
        "block_header.h",
        "minifloat.h",
        "scales.h",
        "tile_grid.h",
    ],
    deps = [
        "//comm/compressors:rotated_block",
        "//core/device:host_device",
        "//core/ops:number",
    ],
)

# Only .cu files include these, with core/device/cuda among their own dependencies.
starling_library(
    name = "gpu_codec",
    srcs = [],
    hdrs = [
        "gpu_blocks.cuh",
        "gpu_codec.cuh",
        "gpu_scales.cuh",
        "gpu_tile.cuh",
    ],
    deps = [
        ":format",
        "//comm:blockwise_compressor",
        "//core/device:elements",
    ],
)

cuda_kernels(
    name = "script_kernels",
    srcs = ["script_kernels.cu"],
    hdrs = [
        "gpu_blocks.cuh",
        "gpu_codec.cuh",
        "gpu_scales.cuh",
        "gpu_tile.cuh",
    ],
    visibility = ["//python/native:__pkg__"],
    deps = [
        ":gpu_codec",
        "//core/device/cuda:script_sums",
    ],
)

plugin_library(
    name = "tiled_hadamard",
    srcs = [
        "blocks-inl.h",
        "scales-inl.h",
        "tile_kernel.cc",
        "tile_kernel.h",
        "tiled_hadamard.cc",
        "tiled_hadamard_gpu.h",
    ],
    cuda_srcs = ["tiled_hadamard_gpu.cu"],
    interface = "//comm:compressor",
    test_deps = [
        "//comm:block_layout",
        "//comm:blockwise_compressor",
        "//comm/testing:awkward_gradients",
        "//comm/testing:compressor_conformance",
        "//core:create_from_text",
        "//core/ops:testing",
        "//core/random",
    ],
    deps = [
        ":format",
        ":gpu_codec",
        "//comm:block_kernels",
        "//comm:block_layout",
        "//comm:blockwise_compressor",
        "//comm:compressor_kernels",
        "//comm/compressors:messages",
        "//comm/compressors:rotated_block",
        "//comm/compressors:scratch",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device:elements",
        "//core/ops",
        "//core/ops:vector",
    ],
)
