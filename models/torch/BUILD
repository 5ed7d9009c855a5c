load("//core:library.bzl", "starling_library", "starling_test")
load("//third_party/torch:torch.bzl", "ON_CUDA_ONLY", "TORCH_COPTS", "with_torch_cuda")

starling_library(
    name = "dropout",
    tags = ["torch"],
    visibility = ["//models:__subpackages__", "//tests/gpu:__pkg__"],
    deps = [
        ":tensors",
        "//core/ops:random_mask",
        "//core/random",
        "//third_party/glog",
        "//third_party/torch",
    ],
)

starling_test(
    name = "dropout_test",
    tags = ["torch"],
    deps = [":dropout", "//core/random", "//third_party/gtest", "//third_party/torch"],
    main = "//core:cpu_level_test_main",
)

cc_binary(
    name = "dropout_benchmark",
    testonly = True,
    srcs = ["dropout_benchmark.cc"],
    copts = TORCH_COPTS,
    tags = ["benchmark", "manual", "torch"],
    deps = [":dropout", "//third_party/torch"],
)

starling_library(
    name = "shared_tensors",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = ["//third_party/torch"],
)

starling_library(
    name = "op_watch",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = ["//third_party/torch"],
)

starling_library(
    name = "reductions",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = [":op_watch", ":stacked_tensors", "//third_party/torch"],
)

starling_library(
    name = "user_losses",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = [
        ":reductions",
        ":stacked_tensors",
        ":torch_net",
        "//models:classification",
        "//models:model",
        "//third_party/glog",
        "//third_party/torch",
    ],
)

starling_library(
    name = "user_net",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = [
        ":tensors",
        ":user_losses",
        "//core:layout",
        "//core:state",
        "//data:dataset",
        "//models:model",
        "//third_party/torch",
    ],
)

starling_library(
    name = "pass_trace",
    tags = ["torch"],
    deps = [":op_watch", ":operator_sizes", ":torch_net", ":user_net"],
)

starling_library(
    name = "net_state",
    tags = ["torch"],
    deps = [":tensors", "//core:state", "//models:model", "//third_party/torch"],
)

starling_library(
    name = "attention",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = ["//third_party/glog", "//third_party/torch"],
)

starling_test(
    name = "attention_test",
    tags = ["torch"],
    deps = [":attention", "//third_party/gtest", "//third_party/torch"],
    main = "//core:cpu_level_test_main",
)

starling_library(
    name = "torch_device",
    tags = ["torch"],
    visibility = ["//visibility:public"],
    deps = ["//core:installed", "//core/device", "//third_party/torch"],
)

starling_library(
    name = "cuda_torch_device",
    hdrs = [],
    tags = ["torch"],
    target_compatible_with = ON_CUDA_ONLY,
    deps = [
        ":torch_device",
        "//core/device",
        "//core/device:arena",
        "//third_party/cuda",
        "//third_party/glog",
        "//third_party/torch",
        "//third_party/torch:torch_cuda",
    ],
    # Nobody refers to it by symbol.
    alwayslink = True,
)

starling_library(
    name = "pretend_torch_device",
    testonly = True,
    hdrs = [],
    tags = ["torch"],
    visibility = ["//tests:__subpackages__"],
    deps = [":torch_device", "//core/device", "//third_party/torch"],
    alwayslink = True,
)

starling_library(
    name = "tensors",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = [":torch_device", "//core:buffer", "//third_party/glog", "//third_party/torch"],
)

starling_library(
    name = "torch_product",
    tags = ["torch"],
    deps = [
        ":exceptions",
        ":tensors",
        ":torch_device",
        "//core:buffer",
        "//core/ops:matrix_product",
        "//third_party/glog",
    ],
)

starling_library(
    name = "starting_values",
    visibility = ["//models:__subpackages__"],
    deps = ["//core:buffer", "//core:layout", "//core/random", "//core/random:normal_values", "//third_party/glog"],
)

starling_test(name = "starting_values_test", deps = [":starting_values"])

starling_library(
    name = "autocast",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = [":tensors", "//core:buffer", "//models:model", "//third_party/torch"],
)

starling_library(
    name = "exceptions",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = ["//third_party/torch"],
)

starling_library(
    name = "threads",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = ["//third_party/torch"],
)

starling_library(
    name = "torch_least_squares",
    tags = ["torch"],
    deps = [
        ":exceptions",
        ":tensors",
        ":threads",
        "//core:buffer",
        "//core:least_squares",
        "//core:status",
        "//third_party/glog",
        "//third_party/torch",
    ],
)

starling_test(
    name = "torch_least_squares_test",
    tags = ["torch"],
    deps = [
        ":torch_least_squares",
        "//core:buffer",
        "//core:status",
        "//core/random",
        "//third_party/gtest",
        "//third_party/torch",
    ],
    main = "//core:cpu_level_test_main",
)

starling_library(
    name = "torch_net",
    tags = ["torch"],
    deps = [":starting_values", ":tensors", "//data:dataset", "//third_party/torch"],
)

starling_library(
    name = "dense_pass",
    tags = ["torch"],
    deps = [":torch_net", "//third_party/torch"],
)

starling_library(
    name = "layer_stack",
    tags = ["torch"],
    visibility = ["//visibility:public"],
    deps = [
        ":dense_pass",
        ":torch_model",
        "//models:model",
        "//models:model_size",
        "//third_party/glog",
        "//third_party/torch",
    ],
)

starling_library(
    name = "graph_layers",
    tags = ["torch"],
    deps = [":torch_net", "//third_party/torch"],
)

starling_test(
    name = "graph_layers_test",
    tags = ["torch"],
    deps = [":graph_layers", "//third_party/gtest", "//third_party/torch"],
    main = "//core:cpu_level_test_main",
)

starling_library(
    name = "graph_net",
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = [
        ":dropout",
        ":graph_layers",
        ":torch_model",
        "//core:status",
        "//models:model",
        "//models:model_size",
        "//third_party/torch",
    ],
)

starling_test(
    name = "graph_net_test",
    tags = ["torch"],
    deps = [
        ":graph_net",
        "//core:status",
        "//models/testing:model_testutil",
        "//third_party/glog",
        "//third_party/gtest",
    ],
    main = "//core:cpu_level_test_main",
)

starling_library(
    name = "gradient_watch",
    tags = ["torch"],
    deps = ["//third_party/torch"],
)

starling_library(
    name = "output_layers",
    tags = ["torch"],
    deps = ["//third_party/torch"],
)

starling_test(
    name = "output_layers_test",
    tags = ["torch"],
    deps = [":output_layers", "//third_party/torch"],
)

starling_library(
    name = "stage_net",
    tags = ["torch"],
    deps = [
        ":autocast",
        ":exceptions",
        ":gradient_watch",
        ":output_layers",
        ":pass_trace",
        ":tensors",
        ":torch_net",
        ":user_net",
        "//core:dealt_units",
        "//core:layout",
        "//core:status",
        "//data:dataset",
        "//models:model",
    ],
)

starling_library(
    name = "torch_model",
    tags = ["torch"],
    visibility = ["//visibility:public"],
    deps = [
        ":autocast",
        ":batch_metrics",
        ":exceptions",
        ":gradient_watch",
        ":net_state",
        ":stacked_pass",
        ":stage_net",
        ":starting_values",
        ":tensors",
        ":threads",
        ":torch_device",
        ":torch_least_squares",
        ":torch_net",
        ":torch_product",
        ":user_net",
        "//core:status",
        "//core/device",
        "//core/ops",
        "//core/ops:library_product",
        "//models:model",
        "//models:versions",
        "//third_party/glog",
        "//third_party/torch",
    ] + with_torch_cuda([":cuda_torch_device"]),
)

starling_test(
    name = "torch_model_test",
    tags = ["torch"],
    deps = [
        ":torch_model",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//models:versions",
        "//models/testing:model_testutil",
        "//third_party/glog",
        "//third_party/gtest",
        "//third_party/torch",
    ],
    main = "//core:cpu_level_test_main",
)

starling_library(
    name = "bare_loop",
    testonly = True,
    tags = ["torch"],
    visibility = ["//tests:__subpackages__"],
    deps = [
        ":autocast",
        ":tensors",
        ":torch_device",
        ":torch_model",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//data:dataset",
        "//models:model",
        "//third_party/torch",
    ],
)

starling_library(
    name = "accum_adam_tensors",
    testonly = True,
    tags = ["torch"],
    visibility = ["//tests:__subpackages__"],
    deps = ["//core:buffer", "//third_party/torch"],
)

starling_library(
    name = "stacked_pass",
    tags = ["torch"],
    deps = [
        ":stage_net",
        ":tensors",
        ":user_net",
        "//core:layout",
        "//models:model",
        "//third_party/torch",
    ],
)

starling_library(
    name = "stacked_tensors",
    srcs = [],
    tags = ["torch"],
    visibility = ["//models:__subpackages__"],
    deps = ["//third_party/torch"],
)

starling_library(
    name = "batch_metrics",
    tags = ["torch"],
    deps = [":torch_net", "//models:model", "//models:predictions"],
)

starling_library(
    name = "operator_sizes",
    tags = ["torch"],
    deps = [":op_watch", "//third_party/torch"],
)
