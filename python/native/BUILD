# The shared libraries of a pip installation (libraries.bzl), which tools/wheel packs.
load("//core:library.bzl", "starling_library", "starling_test")
load("//experiments:experiment.bzl", "DEFAULT_PLUGINS", "VERBS")
load("//python:embedded.bzl", "with_embedded_package")
load("//third_party/cuda:cuda_library.bzl", "WITHOUT_CUDA", "cuda_shared_library")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")
load(":libraries.bzl", "native_library", "plugin_declarations")

package(default_visibility = ["//tools/wheel:__pkg__"])

starling_library(
    name = "declare_plugin",
    srcs = [],
    deps = [
        "//core:part_loader",
        "//core:plugin_table",
        "//core:registry",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "declare_plugin_test",
    deps = [
        ":declare_plugin",
        "//core:part_loader",
        "//core/config:test_config_cc_proto",
    ],
)

cc_library(
    name = "plugins",
    tags = ["manual"],
    deps = with_embedded_package(DEFAULT_PLUGINS, "//python:parts_for_wheel"),
)

plugin_declarations(
    name = "declared",
    cuda_srcs = ["//comm/backends/nccl:nccl.cc"],
    interfaces = [
        "comm/backend.h",
        "models/model.h",
    ],
    program = ":plugins",
    tags = ["manual"],
)

starling_library(
    name = "installation",
    srcs = [
        "installation.cc",
        ":declared",
    ],
    hdrs = [],
    tags = ["manual"],
    deps = [
        ":declare_plugin",
        ":declared",
        "//comm:backend",
        "//comm/backends/nccl:nccl_cc_proto",
        "//core:part_loader",
        "//core:status",
        "//models:model",
        "//models:plain_module",
        "//models:versions",
    ],
    alwayslink = True,
)

cc_library(
    name = "everything",
    tags = ["manual"],
    deps = VERBS.values() + [
        ":installation",
        ":plugins",
        "//experiments:main",
        "//experiments:starling_config",
    ],
)

[native_library(
    engine = "//python:libstarling_core.so_deps",
    place = place,
    program = ":everything",
    stamp = 1 if place == "program" else 0,
    tags = [
        "manual",
        "torch",
    ],
    target_compatible_with = PYTHON_ONLY,
) for place in [
    "core",
    "engine",
    "program",
    "python",
    "torch",
    "sim",
    "cuda",
]]

KERNELS = {
    "accum_adam": "//optim/optimizers/accum_adam:script_accum_adam",
    "adam": "//optim/optimizers/adam:script_adam",
    "codec": "//comm/compressors/tiled_hadamard:script_kernels",
    "compressors": "//comm/compressors:script_compressors",
    "hadamard": "//comm/compressors/hadamard:kernels",
    "one_bit": "//comm/compressors/sign:one_bit_kernels",
    "quantize": "//comm/compressors/quantize:kernels",
    "random_k": "//comm/compressors/random_k:kernels",
    "sgd": "//optim/optimizers/sgd:script_sgd",
    "sign": "//comm/compressors/sign:kernels",
    "sign_sgd": "//optim/optimizers/sign_sgd:script_sign_sgd",
    "sums": "//core/device/cuda:script_sums",
    "top_k": "//comm/compressors/top_k:kernels",
}

# It needs a CUDA toolkit, but not --config=cuda.
cuda_shared_library(
    name = "script_kernels.so",
    srcs = KERNELS.values() + [
        "//comm/compressors:messages.cc",
        "//core:buffer.cc",
        "//core/device:device.cc",
    ],
    tags = ["manual"],
    deps = KERNELS.values(),
)

[genrule(
    name = name + "_kernels_as_cc",
    srcs = [label],
    outs = [name + "_kernels.cc"],
    cmd = "cp $< $@",
) for name, label in KERNELS.items()]

# The same library with the host as the GPU, for tests.
cc_binary(
    name = "kernels_on_host.so",
    testonly = True,
    srcs = [name + "_kernels.cc" for name in KERNELS],
    copts = ["-Wno-unknown-pragmas"],  # nvcc's unroll
    linkshared = True,
    target_compatible_with = WITHOUT_CUDA,
    visibility = ["//python:__subpackages__"],
    deps = KERNELS.values() + [
        "//comm/compressors:messages",
        "//core/device/cuda:on_host",
    ],
)

genrule(
    name = "kernels",
    srcs = [":script_kernels.so"],
    outs = ["libstarling_kernels.so"],
    cmd = "cp $< $@",
    tags = ["manual"],
    visibility = [
        "//python:__pkg__",
        "//tools/wheel:__pkg__",
    ],
)
