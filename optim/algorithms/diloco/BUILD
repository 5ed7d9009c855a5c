load("//core:library.bzl", "starling_proto", "starling_test")
load("//core:plugin.bzl", "plugin_library")

starling_proto(
    name = "overlapped",
    deps = ["//core/config:options_proto"],
)

# Registers "diloco", "overlapped_diloco", "noloco" and "local_sgd".
plugin_library(
    name = "diloco",
    srcs = [
        "diloco.cc",
        "eager.cc",
        "eager.h",
        "fragments.cc",
        "fragments.h",
        "noloco.cc",
        "norm_weight.cc",
        "norm_weight.h",
        "outer_step.h",
        "overlapped.cc",
        "parameter_average.cc",
        "parameter_average.h",
        "screening.cc",
    ],
    hdrs = ["screening.h"],
    interface = "//optim:algorithm",
    test_deps = [
        "//comm:communicator",
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:status",
        "//optim:algorithm",
        "//optim:take_step",
        "//optim:worker",
        "//optim/testing:algorithm_conformance",
        "//optim/testing:algorithm_testing",
    ],
    deps = [
        ":overlapped_cc_proto",
        "//comm:communicator",
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/config:resolve",
        "//core/device",
        "//core/device:arena",
        "//core/ops",
        "//optim:algorithm_base",
        "//optim:exact_average",
        "//optim:fragment_schedule",
        "//optim:overlap_control",
        "//optim:mixer",
        "//optim:server_state",
        "//optim:worker",
    ],
)

starling_test(
    name = "golden_test",
    deps = [
        ":diloco",
        "//comm:compressor",
        "//comm/compressors/top_k",
        "//core:create_from_text",
        "//optim/optimizers/adam",
        "//optim/testing:algorithm_testing",
        "//optim/testing:golden_problem",
        "//topology",
    ],
)

starling_test(
    name = "screening_test",
    deps = [":diloco", "//core:status", "//optim/testing:algorithm_testing"],
)
