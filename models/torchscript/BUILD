load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/torch:torch.bzl", "TORCH_COPTS")

plugin_library(
    name = "torchscript",
    srcs = ["torchscript.cc"],
    interface = "//models:model",
    proto_deps = ["//core/config:path_proto"],
    tags = ["torch"],
    test_deps = [
        ":script_testutil",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//data:dataset",
        "//models/testing:model_conformance",
        "//models/testing:model_testutil",
        "//models/torch:dropout",
        "//third_party/glog",
        "//third_party/torch",
    ],
    test_main = "//core:cpu_level_test_main",
    deps = [
        ":attribute_uses",
        ":script_dropout",
        ":script_layers",
        ":script_state",
        ":script_tensors",
        "//core:status",
        "//core/files:file_io",
        "//models:classification",
        "//models/torch:exceptions",
        "//models/torch:torch_model",
        "//models/torch:user_net",
        "//third_party/torch",
    ],
)

starling_library(
    name = "script_dropout",
    tags = ["torch"],
    deps = ["//models/torch:dropout", "//third_party/glog", "//third_party/torch"],
)

starling_library(
    name = "script_layers",
    tags = ["torch"],
    deps = [":script_dropout", "//core:status", "//third_party/torch"],
)

starling_test(
    name = "script_layers_test",
    tags = ["torch"],
    deps = [
        ":script_layers",
        ":script_testutil",
        ":torchscript",
        "//core:buffer",
        "//core:status",
        "//data:dataset",
        "//models:model",
        "//models/testing:model_testutil",
        "//models/testing:stages",
        "//third_party/gtest",
        "//third_party/torch",
    ],
    main = "//core:cpu_level_test_main",
)

starling_library(name = "attribute_uses", tags = ["torch"], deps = ["//third_party/torch"])

starling_library(
    name = "script_tensors",
    tags = ["torch"],
    deps = ["//models/torch:shared_tensors", "//third_party/torch"],
)

starling_library(
    name = "script_state",
    tags = ["torch"],
    deps = [
        ":attribute_uses",
        "//models:classification",
        "//models/torch:tensors",
        "//third_party/torch",
    ],
)

starling_library(
    name = "script_testutil",
    testonly = True,
    tags = ["torch"],
    deps = [
        "//data:dataset",
        "//models:model",
        "//models/testing:model_testutil",
        "//third_party/gtest",
        "//third_party/torch",
    ],
)

starling_test(
    name = "script_state_test",
    tags = ["torch"],
    deps = [
        ":script_state",
        ":script_testutil",
        ":torchscript",
        "//core:buffer",
        "//core:state_tensors",
        "//core:status",
        "//models/testing:model_testutil",
        "//third_party/glog",
        "//third_party/gtest",
    ],
    main = "//core:cpu_level_test_main",
)

cc_binary(
    name = "write_example",
    testonly = True,
    srcs = ["write_example.cc"],
    copts = TORCH_COPTS,
    tags = ["torch"],
    visibility = ["//tests:__pkg__"],
    deps = ["//third_party/glog", "//third_party/torch"],
)

exports_files(
    ["README.md"],
    visibility = ["//tests:__pkg__"],
)
