load("//core:library.bzl", "starling_library", "starling_test")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS", "OPTIMIZER_PLUGINS", "SCHEDULE_PLUGINS")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "optimizer_conformance",
    testonly = True,
    # Nobody refers to the tests by symbol.
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [
        "//core:allocation_counter",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/ops",
        "//core/ops:testing",
        "//core/random",
        "//optim:optimizer",
        "//third_party/gtest",
    ],
)

starling_test(
    name = "all_optimizers_test",
    deps = OPTIMIZER_PLUGINS + [
        "//core:create_from_text",
        "//optim:optimizer",
        ":optimizer_conformance",
        "//core:buffer",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/random",
    ],
)

starling_library(
    name = "schedule_conformance",
    testonly = True,
    # Nobody refers to the tests by symbol.
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = ["//core:create_from_text", "//optim:schedule", "//third_party/gtest"],
)

starling_test(
    name = "all_schedules_test",
    deps = SCHEDULE_PLUGINS + [
        "//optim:schedule",
        ":schedule_conformance",
        "//core:registry",
    ],
)

starling_library(
    name = "mixer_testing",
    testonly = True,
    srcs = [],
    deps = [
        "//comm:communicator",
        "//comm:compressor",
        "//core:buffer",
        "//core:layout",
        "//core/random",
        "//optim:worker",
        "//topology",
    ],
)

starling_library(
    name = "algorithm_testing",
    testonly = True,
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":algorithm_harness", "//comm/backends/threads"],
)

# It links no plug-in, so that a program with `starling check` has only those that it asks for.
starling_library(
    name = "algorithm_harness",
    srcs = [
        "algorithm_testing.cc",
        "algorithm_testing_train.cc",
        "dense_mixing.cc",
    ],
    hdrs = ["algorithm_testing.h"],
    deps = [
        "//comm:backend",
        "//comm:communicator",
        "//comm:compressor",
        "//core:buffer",
        "//core:create_from_text",
        "//core:dealt_units",
        "//core:diagonal_least_squares",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/ops",
        "//core/random",
        "//optim:algorithm",
        "//optim:engine",
        "//optim:membership",
        "//optim:optimizer",
        "//optim:take_step",
        "//optim:worker",
        "//third_party/gtest",
        "//topology",
        "//topology:repair",
    ],
)

starling_library(
    name = "elastic_loop",
    testonly = True,
    deps = [
        ":algorithm_testing",
        "//comm/live:member_communicator",
        "//comm/live/testing:test_sites",
        "//core:buffer",
        "//core:create_from_text",
        "//core:state",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
        "//core/random",
        "//optim:elastic_worker",
        "//optim:engine",
        "//optim:worker",
        "//topology",
    ],
)

starling_library(
    name = "golden_problem",
    testonly = True,
    srcs = [],
    deps = [":algorithm_testing", "//core:status", "//third_party/gtest"],
)

starling_library(
    name = "algorithm_conformance",
    testonly = True,
    # Nobody refers to the tests by symbol.
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = OPTIMIZER_PLUGINS + TOPOLOGY_PLUGINS + [
        ":algorithm_testing",
        "//optim:engine",
        "//optim:membership",
        "//core:create_from_text",
        "//core:registry",
        "//core:status",
        "//third_party/gtest",
        "//topology/analysis:traffic",
    ],
)

# The same for `starling check`, compiled as the program is.
starling_library(
    name = "algorithm_suite",
    srcs = ["algorithm_conformance.cc"],
    hdrs = ["algorithm_conformance.h"],
    copts = ["-O1"],
    visibility = ["//experiments/commands/checking:__pkg__"],
    deps = [
        ":algorithm_harness",
        "//core:create_from_text",
        "//core:registry",
        "//core:status",
        "//optim:engine",
        "//optim:membership",
        "//third_party/gtest",
        "//topology/analysis:traffic",
    ],
    alwayslink = True,
)

starling_test(
    name = "all_algorithms_test",
    size = "medium",
    deps = ALGORITHM_PLUGINS + [
        "//optim:algorithm",
        ":algorithm_conformance",
        "//core:registry",
    ],
)

starling_library(
    name = "engine_run",
    testonly = True,
    deps = [
        ":algorithm_testing",
        "//core:create_from_text",
        "//core:status",
        "//core/ops",
        "//optim:engine",
    ],
)
