load("//core:library.bzl", "starling_library")
load("//python:testing.bzl", "package_test")
load("//tests:driver.bzl", "TEST_PLUGINS", "driver_test")
load("//third_party/unity:link.bzl", "from_batches")

starling_library(
    name = "config_names",
    testonly = True,
    srcs = ["print_config_names.cc"],
    hdrs = [],
    deps = [
        "//cluster:cluster_cc_proto",
        "//comm/backends/nccl:nccl_cc_proto",
        "//core:plugin_table",
        "//core/config:fields",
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
    data = [
        "python.txt",
        "//python:adapters",
    ],
    program = False,
)
