load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

exports_files(
    ["launch_test.py"],
    visibility = ["//tests/gpu:__pkg__"],
)

starling_library(
    name = "transport",
    srcs = ["envelope.cc", "group_sum.cc", "transport.cc"],
    hdrs = ["envelope.h", "group_sum.h", "transport.h"],
    tags = ["mpi"],
    deps = [
        "//comm:communicator",
        "//comm:exchanging",
        "//core:status",
        "//third_party/glog",
        "//third_party/mpi",
    ],
)

plugin_library(
    name = "mpi",
    interface = "//comm:backend",
    tags = ["mpi"],
    test_deps = ["//comm/testing:backend_conformance"],
    deps = [
        ":transport",
        "//comm:backend_facts",
        "//comm/processes:launch_environment",
        "//comm/processes:mpi_world",
        "//comm/processes:process_group",
        "//core:status",
        "//third_party/glog",
        "//third_party/mpi",
    ],
)

starling_test(name = "envelope_test", tags = ["mpi"], deps = [":transport"])

py_test(
    name = "launch_test",
    size = "medium",
    srcs = ["launch_test.py"],
    args = ["$(location :mpi_test)"],
    data = [":mpi_test"],
    tags = ["mpi"],
)

cc_binary(
    name = "exchange_benchmark",
    testonly = True,
    srcs = ["exchange_benchmark.cc"],
    tags = ["benchmark", "manual", "mpi"],
    deps = [
        ":mpi",
        "//comm:backend",
        "//comm:communicator",
        "//comm/backends/tcp",
        "//comm/processes:gathering",
        "//comm/processes:launch_environment",
        "//comm/processes:mpi_world",
        "//core:buffer",
        "//core:quantiles",
        "//core:registry",
        "//core:status",
        "//third_party/absl",
        "//third_party/mpi",
    ],
)
