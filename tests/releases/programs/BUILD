load("//core:library.bzl", "starling_library")
load("//python:testing.bzl", "package_test")
load("//tests:driver.bzl", "TEST_PLUGINS", "driver_test")
load("//third_party/unity:link.bzl", "from_batches")
load("//tools/packages:needs.bzl", "python_test")

starling_library(
    name = "config_names",
    testonly = True,
    srcs = ["print_config_names.cc"],
    hdrs = [],
    deps = [
        "//cluster:cluster_cc_proto",
        "//comm/backends/nccl:nccl_cc_proto",
        "//core:plugin_table",
        "//core/config:plugin_ref_cc_proto",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/sweep:sweep_cc_proto",
        "//third_party/protobuf",
    ],
)

cc_binary(
    name = "print_config_names",
    testonly = True,
    tags = ["torch"],
    deps = from_batches(
        "print_config_names",
        [":config_names"] + TEST_PLUGINS,
        {"testonly": True},
    ),
)

driver_test(
    name = "interface_test",
    binary = ":print_config_names",
    data = ["interface.txt"],
)

package_test(
    name = "python_interface_test",
    data = glob(["*/python.txt"]) + ["//python:adapters"],
    program = False,
)

py_library(
    name = "use_exports",
    srcs = ["use_exports.py"],
    data = glob(["**/*.txt"]),
)

py_library(
    name = "declarations",
    srcs = ["declarations.py"],
    deps = [":use_exports"],
)

python_test(
    name = "declarations_test",
    size = "small",
    srcs = ["declarations_test.py"],
    needs = ["python3-clang-14"],
    deps = [
        ":declarations",
        ":use_exports",
    ],
)
