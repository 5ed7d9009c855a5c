load("//comm:plugins.bzl", "COMPRESSOR_PLUGINS")
load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "backend_conformance",
    testonly = True,
    srcs = ["backend_conformance.cc", "group_sum_conformance.cc"],
    # The tests register themselves.
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [
        "//comm:backend",
        "//comm:communicator",
        "//core:buffer",
        "//core:create_from_text",
        "//core:status",
        "//core:test_sample",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
        "//core/random",
        "//third_party/gtest",
    ],
)

starling_library(
    name = "forked_world",
    testonly = True,
    srcs = ["forked_world.cc", "worlds_main.cc"],
    hdrs = ["forked_world.h", "worlds_main.h"],
    deps = [
        ":backend_conformance",
        "//comm:communicator",
        "//comm/processes:launch_environment",
        "//core:buffer",
        "//core:status",
        "//core/device",
        "//third_party/glog",
        "//third_party/gtest",
    ],
)

starling_library(
    name = "compressor_conformance",
    testonly = True,
    # Nobody refers to the tests by symbol.
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [
        "//comm:compressor",
        "//core:allocation_counter",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//core/ops:testing",
        "//core/random",
        "//third_party/gtest",
    ],
)

# The same for `starling check`, compiled as the program is.
starling_library(
    name = "compressor_suite",
    srcs = ["compressor_conformance.cc"],
    hdrs = ["compressor_conformance.h"],
    copts = ["-O1", "-DSTARLING_SUITE_IN_PROGRAM"],
    visibility = ["//experiments/commands/checking:__pkg__"],
    deps = [
        "//comm:compressor",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//core/ops:testing",
        "//core/random",
        "//third_party/gtest",
    ],
    alwayslink = True,
)

starling_test(
    name = "all_compressors_test",
    deps = COMPRESSOR_PLUGINS + [
        ":compressor_conformance",
        "//comm:compressor",
        "//core:registry",
    ],
)

starling_library(name = "wiretap", testonly = True, deps = ["//third_party/zeromq"])

starling_library(
    name = "awkward_gradients",
    testonly = True,
    deps = ["//comm:blockwise_compressor", "//core:buffer", "//core/ops", "//core/random"],
)
