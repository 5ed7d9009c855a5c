load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "allreduce",
    interface = "//optim:algorithm",
    test_deps = [
        "//comm/compressors/hadamard",
        "//core:create_from_text",
        "//optim/testing:algorithm_conformance",
        "//optim/testing:algorithm_testing",
    ],
    deps = [
        "//core:status",
        "//core/ops",
        "//optim:algorithm_base",
        "//optim:exact_average",
        "//optim:quantized_average",
    ],
)
