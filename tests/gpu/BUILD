load("//core:library.bzl", "starling_library", "starling_test")
load("//experiments:experiment.bzl", "starling_experiment")
load("//tests:driver.bzl", "TEST_PLUGINS")
load("//third_party/cuda:cuda_library.bzl", "CUDA_ONLY", "WITHOUT_CUDA", "cuda_ptx")
load("//tools/packages:needs.bzl", "python_test")

# PyTorch's loops, which //tests/peers measures too.
exports_files(
    ["ddp_benchmark.py"],
    visibility = ["//tests/peers:__pkg__"],
)

# What is about GPUs:
#
#   ./bazelw test --config=cuda //tests/gpu
#
# Without a card the tests skip. What needs no more than its memory and kernels is tested without
# --config=cuda too, with the host as the card (":card").
test_suite(
    name = "gpu",
    tags = ["manual"],  # as the tests: `//...` is what every machine can build
    tests = [
        ":accesses_test",
        ":compressors_test",
        ":graph_test",
        ":models_test",
        ":nccl_test",
        ":ops_test",
        ":optimizers_test",
        ":passes_test",
        ":threads_test",
        ":tiled_hadamard_kernels_test",
        ":train_test",
    ],
)

starling_library(
    name = "device_testing",
    testonly = True,
    srcs = [],
    deps = [
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/ops",
        "//core/random",
        "//third_party/gtest",
    ],
)

# The card of tests that need no more than its memory and kernels: with --config=cuda one of CUDA's,
# otherwise the host.
cc_library(
    name = "card",
    testonly = True,
    deps = select({
        "//third_party/cuda:enabled": ["//core/device/cuda"],
        "//conditions:default": [
            ":compressors_on_host",
            ":passes_on_host",
            "//core/device/cuda:on_host",
        ],
    }),
)

# LibTorch on that card.
cc_library(
    name = "torch_device",
    testonly = True,
    tags = ["torch"],
    deps = select({
        "//third_party/cuda:enabled": ["//models/torch:torch_device"],
        "//conditions:default": ["//models/torch:pretend_torch_device"],
    }),
)

starling_library(
    name = "passes_on_host",
    testonly = True,
    hdrs = [],
    target_compatible_with = WITHOUT_CUDA,
    deps = [
        "//core/device/cuda:on_host",
        "//optim/optimizers/accum_adam",
        "//optim/optimizers/adam",
        "//optim/optimizers/sgd",
        "//optim/optimizers/sign_sgd",
    ],
    alwayslink = True,
)

WITH_KERNELS = ["hadamard", "quantize", "random_k", "sign", "tiled_hadamard", "top_k"]

KERNELS = {name: "//comm/compressors/%s:kernels" % name for name in WITH_KERNELS}

KERNELS.update(
    one_bit = "//comm/compressors/sign:one_bit_kernels",
    tiled_hadamard = "//comm/compressors/tiled_hadamard:tiled_hadamard_gpu.cu",
)

[genrule(
    name = name + "_gpu_as_cc",
    srcs = [label],
    outs = [name + "_gpu.cc"],
    cmd = "cp $< $@",
) for name, label in KERNELS.items()]

starling_library(
    name = "compressors_on_host",
    testonly = True,
    srcs = [name + "_gpu.cc" for name in KERNELS],
    hdrs = [],
    copts = ["-Wno-unknown-pragmas"],  # nvcc's unroll
    target_compatible_with = WITHOUT_CUDA,
    deps = ["//core/device/cuda:on_host"] + ["//comm/compressors/" + name for name in WITH_KERNELS],
    alwayslink = True,
)

starling_test(
    name = "compressors_test",
    size = "medium",
    deps = [
        ":card",
        ":device_testing",
        "//comm:compressor",
        "//comm:compressor_kernels",
        "//comm/compressors/bins",
        "//comm/compressors/hadamard",
        "//comm/compressors/quantize",
        "//comm/compressors/random_k",
        "//comm/compressors/sign",
        "//comm/compressors/top_k",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//core/ops",
    ],
)

starling_test(
    name = "tiled_hadamard_kernels_test",
    size = "medium",
    deps = [
        ":card",
        ":device_testing",
        "//comm:block_layout",
        "//comm:blockwise_compressor",
        "//comm:compressor",
        "//comm:compressor_kernels",
        "//comm/compressors/tiled_hadamard",
        "//comm/testing:awkward_gradients",
        "//core:buffer",
        "//core:create_from_text",
        "//core/ops",
    ],
)

# Of kernels' text: needs no card.
py_test(
    name = "accesses_test",
    size = "small",
    srcs = ["accesses_test.py"],
    args = ["$(rootpaths :wide_pieces)"],
    data = [":wide_pieces"],
    tags = ["gpu", "manual"],
    target_compatible_with = CUDA_ONLY,
)

cuda_ptx(
    name = "wide_pieces",
    srcs = ["wide_pieces.cu"],
    tags = ["manual"],
    target_compatible_with = CUDA_ONLY,
    deps = [
        "//core/device:elements",
        "//core/device/cuda:launch",
        "//optim/optimizers/accum_adam:accum_adam_cuda",
        "//optim/optimizers/adam:adam_cuda",
        "//optim/optimizers/sgd:sgd_cuda",
        "//optim/optimizers/sign_sgd:sign_sgd_cuda",
    ],
)

starling_test(
    name = "ops_test",
    size = "medium",
    deps = [
        ":card",
        ":device_testing",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/device",
        "//core/ops",
        "//core/ops:matrix_product",
        "//core/ops:norm_clip",
        "//core/ops:random_mask",
    ],
)

# With a LibTorch that has CUDA (LIBTORCH_HOME); skips with another one.
starling_test(
    name = "models_test",
    size = "medium",
    more_plugins = True,
    tags = ["torch"],
    deps = [
        ":card",
        ":device_testing",
        ":torch_device",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
        "//models:model",
        "//models/convnet",
        "//models/gcn",
        "//models/gpt2",
        "//models/graphsage",
        "//models/lstm",
        "//models/mlp",
        "//models/resnet",
        "//models/testing:model_testutil",
        "//models/torch:dropout",
        "//models/torch:torch_device",
        "//models/transformer",
        "//third_party/gtest",
    ],
    main = "//core:cpu_level_test_main",
)

starling_test(
    name = "optimizers_test",
    deps = [
        ":card",
        ":device_testing",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/device:arena",
        "//core/ops",
        "//core/random",
        "//optim:optimizer",
        "//optim/optimizers/accum_adam",
        "//optim/optimizers/adam",
        "//optim/optimizers/sgd",
        "//optim/optimizers/sign_sgd",
    ],
)

starling_test(
    name = "passes_test",
    size = "medium",
    deps = [
        ":card",
        ":device_testing",
        "//core:buffer",
        "//core/device",
        "//core/ops:fused_pass",
        "//optim/optimizers/accum_adam",
        "//optim/optimizers/adam",
        "//optim/optimizers/sgd",
        "//optim/optimizers/sign_sgd",
    ],
)

starling_test(
    name = "graph_test",
    tags = ["gpu", "manual"],
    target_compatible_with = CUDA_ONLY,
    deps = [
        ":device_testing",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device/cuda",
        "//core/ops:fused_pass",
        "//optim/optimizers/adam",
        "//third_party/cuda",
    ],
)

starling_test(
    name = "threads_test",
    size = "medium",
    deps = [
        ":card",
        ":device_testing",
        "//comm/backends/threads",
        "//comm/testing:backend_conformance",
    ],
)

starling_test(
    name = "nccl_test",
    size = "large",
    tags = ["mpi"],
    deps = [
        "//comm:backend",
        "//comm/backends/tcp",
        "//comm/testing:backend_conformance",
        "//comm/testing:forked_world",
        "//core:create_from_text",
        "//core:status",
        "//core/device",
        "//core/ops",
        "//third_party/gtest",
    ] + select({
        "//third_party/cuda:enabled": ["//comm/backends/nccl"],
        "//conditions:default": ["//comm/backends/nccl:nccl_on_host"],
    }),
    main = None,
)

py_test(
    name = "train_test",
    size = "medium",
    srcs = ["train_test.py"],
    args = [
        "--starling",
        "$(rootpath //experiments:starling)",
        "--recipes",
        "experiments/recipes",
        "--text",
        "$(rootpath //docs:clusters.md)",
    ],
    data = ["//docs:clusters.md", "//experiments:starling", "//experiments/recipes:files"],
    tags = ["gpu", "manual", "torch"],
    target_compatible_with = CUDA_ONLY,
)

cc_binary(
    name = "fused_pass_benchmark",
    testonly = True,
    srcs = ["fused_pass_benchmark.cc"],
    tags = ["benchmark", "gpu", "manual"],
    target_compatible_with = CUDA_ONLY,
    deps = [
        ":device_testing",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//core/device/cuda",
        "//core/ops",
        "//core/ops:fused_pass",
        "//optim/optimizers/accum_adam",
        "//optim/optimizers/accum_adam:accum_adam_cuda",
        "//optim/optimizers/adam",
        "//optim/optimizers/adam:adam_cuda",
        "//optim/optimizers/sgd",
        "//optim/optimizers/sgd:sgd_cuda",
        "//third_party/absl",
    ],
)

# One folder for a machine with a card.
py_library(
    name = "pack_library",
    testonly = True,
    srcs = ["pack.py"],
    data = ["run_packed.sh"],
    deps = ["//tools/bundle:library"],
)

py_test(
    name = "pack_test",
    size = "small",
    srcs = ["pack_test.py"],
    deps = [":pack_library"],
)

py_binary(
    name = "pack",
    testonly = True,
    srcs = ["pack.py"],
    args = [
        "--text",
        "$(rootpath //docs:clusters.md)",
        "--programs",
        "$(rootpath //experiments:starling)",
        "$(rootpath //tests/benchmarks:throughput_benchmark)",
        "--recipes",
        "$(rootpaths //experiments/recipes:files)",
        "--tests",
        "$(rootpath :compressors_test)",
        "$(rootpath :graph_test)",
        "$(rootpath :models_test)",
        "$(rootpath :nccl_test)",
        "$(rootpath :ops_test)",
        "$(rootpath :optimizers_test)",
        "$(rootpath :passes_test)",
        "$(rootpath :threads_test)",
        "$(rootpath :tiled_hadamard_kernels_test)",
        "$(rootpath train_test.py)",
        "--benchmarks",
        "$(rootpath :fused_pass_benchmark)",
        "$(rootpath step_benchmark.py)",
        "$(rootpath torch_optimizers_benchmark.py)",
        "$(rootpath ddp_benchmark.py)",
    ],
    data = [
        ":compressors_test",
        ":fused_pass_benchmark",
        ":graph_test",
        ":models_test",
        ":nccl_test",
        ":ops_test",
        ":optimizers_test",
        ":passes_test",
        ":threads_test",
        ":tiled_hadamard_kernels_test",
        "//docs:clusters.md",
        "//experiments:starling",
        "//experiments/recipes:files",
        "//tests/benchmarks:throughput_benchmark",
        "ddp_benchmark.py",
        "step_benchmark.py",
        "torch_optimizers_benchmark.py",
        "train_test.py",
    ],
    tags = ["manual"],
    target_compatible_with = CUDA_ONLY,
    deps = [":pack_library"],
)

starling_library(
    name = "wait_from_python",
    testonly = True,
    hdrs = [],
    linkopts = ["-Wl,--export-dynamic-symbol=StarlingWaitForStream"],
    deps = ["//core/device"],
    alwayslink = True,
)

starling_experiment(
    name = "starling_on_host_card",
    testonly = True,
    plugins = [
        plugin
        for plugin in TEST_PLUGINS
        if not plugin.endswith("//comm/backends/nccl")
    ] + [
        ":card",
        ":torch_device",
        ":wait_from_python",
        "//comm/backends/nccl:nccl_on_host",
    ],
    target_compatible_with = WITHOUT_CUDA,
)

# The same in processes of mpirun, which meet over MPI.
py_test(
    name = "nccl_mpirun_test",
    size = "medium",
    srcs = ["//comm/backends/mpi:launch_test.py"],
    args = ["$(location :nccl_test)", "LaunchTest.test_two"],
    data = [":nccl_test"],
    # After a run that has failed, MPI is not finalized, which mpirun takes for an error.
    env = {"GTEST_FILTER": "*BackendConformance*"},
    main = "//comm/backends/mpi:launch_test.py",
    tags = ["mpi"],
    target_compatible_with = WITHOUT_CUDA,
)

py_test(
    name = "nccl_training_test",
    size = "large",
    srcs = ["nccl_training_test.py"],
    data = [":starling_on_host_card"],
    tags = ["mpi", "torch"],
    target_compatible_with = WITHOUT_CUDA,
    deps = ["//tests:starling"],
)

py_test(
    name = "host_card_test",
    size = "medium",
    srcs = ["host_card_test.py"],
    data = [":starling_on_host_card", "//docs:clusters.md"],
    tags = ["torch"],
    target_compatible_with = WITHOUT_CUDA,
    deps = ["//tests:starling"],
)

python_test(
    name = "methods_test",
    size = "medium",
    srcs = ["methods_test.py"],
    data = [":starling_on_host_card", "//experiments/recipes:files"],
    needs = ["python3-torch"],
    tags = ["torch"],
    target_compatible_with = WITHOUT_CUDA,
    deps = ["//tests:starling"],
)
