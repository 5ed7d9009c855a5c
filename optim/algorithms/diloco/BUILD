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
        "fragment_tokens.h",
        "fragments.cc",
        "fragments.h",
        "growth_watch.h",
        "leading_bits.h",
        "noloco.cc",
        "norm_weight.cc",
        "norm_weight.h",
        "outer_step.h",
        "outer_vectors.cc",
        "outer_vectors.h",
        "overlapped.cc",
        "overlapped_factors.cc",
        "parameter_average.cc",
        "parameter_average.h",
        "row_weights.cc",
        "row_weights.h",
        "screening.cc",
        "spike_watch.cc",
        "stability_watch.cc",
        "streamed_pieces.cc",
        "streamed_pieces.h",
        "sweep_kernel.cc",
        "sweep_kernel.h",
        "sweep_plan.cc",
        "sweep_plan.h",
        "weight_rounding.cc",
        "weight_rounding.h",
    ],
    hdrs = ["overlapped_factors.h", "screening.h", "spike_watch.h", "stability_watch.h"],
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
        "//core:outer_momentum",
        "//core:state",
        "//core:status",
        "//core/config:resolve",
        "//core/device",
        "//core/device:arena",
        "//core/device:extensions",
        "//core/device:host_detour",
        "//core/ops",
        "//core/ops:host_threads",
        "//core/ops:vector",
        "//optim:algorithm_base",
        "//optim:exact_average",
        "//optim:fragment_schedule",
        "//optim:mixer",
        "//optim:outliers",
        "//optim:row_squares",
        "//optim:server_state",
        "//optim:stream_control",
        "//optim:timetable",
        "//optim:worker",
        "//third_party/glog",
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
    name = "overlapped_test",
    deps = [
        ":diloco",
        "//comm:compressor",
        "//comm/compressors/sign",
        "//core:create_from_text",
        "//core:status",
        "//core:test_sample",
        "//core/ops",
        "//core/random",
        "//optim:engine",
        "//optim:stream_control",
        "//optim:timetable",
        "//optim/optimizers/adam",
        "//optim/optimizers/sgd",
        "//optim/optimizers/sign_sgd",
        "//optim/testing:algorithm_testing",
    ],
)

starling_test(
    name = "screening_test",
    deps = [":diloco", "//core:status", "//optim:outliers", "//optim/testing:algorithm_testing"],
)

starling_test(
    name = "stability_watch_test",
    deps = [":diloco"],
)

starling_test(
    name = "outer_vectors_test",
    deps = [
        ":diloco",
        "//comm:compressor",
        "//comm/compressors/sign",
        "//core:create_from_text",
        "//core:status",
        "//core/ops:host_threads",
        "//core/random",
        "//optim:engine",
        "//optim:stream_control",
        "//optim/optimizers/adam",
        "//optim/testing:algorithm_testing",
    ],
)
