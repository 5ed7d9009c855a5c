load("//core:library.bzl", "starling_library", "starling_test")
load("//models:plugins.bzl", "MODEL_PLUGINS")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "model_testutil",
    testonly = True,
    visibility = ["//visibility:public"],
    deps = [
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//core/device:deferred_number",
        "//core/random",
        "//data:dataset",
        "//models:model",
        "//third_party/glog",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "stages",
    testonly = True,
    deps = [
        ":model_testutil",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/ops",
        "//data:dataset",
        "//models:model",
        "//third_party/glog",
        "//third_party/gtest",
    ],
)

starling_library(
    name = "model_conformance",
    testonly = True,
    srcs = [
        "model_conformance.cc",
        "model_conformance_autocast.cc",
        "model_conformance_gradients.cc",
        "model_conformance_stages.cc",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":model_testutil",
        ":stages",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core:test_sample",
        "//core/ops",
        "//core/random",
        "//data:dataset",
        "//models:model",
        "//third_party/glog",
        "//third_party/gtest",
    ],
    # The suites register themselves.
    alwayslink = True,
)

starling_test(
    name = "all_models_test",
    tags = ["torch"],
    deps = MODEL_PLUGINS + [
        "//models:model",
        ":model_conformance",
        ":model_testutil",
        "//core:registry",
        "//core:cpu_level_test_main",
        "//third_party/gtest",
    ],
    main = None,
)

starling_test(
    name = "thin_models_test",
    tags = ["torch"],
    deps = [
        ":model_testutil",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/ops",
        "//data:dataset",
        "//models:model",
        "//models/convnet",
        "//models/gpt2",
        "//models/logistic_regression",
        "//models/mlp",
        "//models/torch:torch_model",
        "//third_party/glog",
        "//third_party/gtest",
        "//third_party/torch",
    ],
    main = "//core:cpu_level_test_main",
)
