load("//core:plugin.bzl", "plugin_library")
load("//tests:driver.bzl", "driver_proof", "driver_test", "light_driver")

# Runs whose workers die, stop, fail or are slow.

plugin_library(
    name = "faulty",
    testonly = True,
    interface = "//models:model",
    test_deps = [
        "//core:buffer",
        "//core:status",
        "//data:dataset",
        "//models/quadratic",
        "//models/testing:model_conformance",
        "//models/testing:model_testutil",
        "//third_party/glog",
    ],
    deps = [
        "//core:clock",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//models/quadratic:quadratic_cc_proto",
    ],
)

light_driver(name = "starling_with_faults", plugins = [":faulty", "//models/quadratic"])

driver_test(
    name = "faults_test",
    size = "large",
    binary = ":starling_with_faults",
    mpirun = True,
    needs = ["procps"],
)

# Runs that lose workers and go on; the proofs lose 100 of them, and whole machines.

driver_test(
    name = "losses_test",
    srcs = ["losses.py"],
    args = ["kills", "--count=3"],
    mpirun = True,
    deps = ["//tests:kills"],
)

driver_proof(
    name = "cluster_proof",
    srcs = ["losses.py"],
    args = ["cluster"],
    data = ["//tests/netcluster"],
    mpirun = True,
    tags = ["no-sandbox"],
    deps = ["//tests:kills"],
)

driver_proof(
    name = "machines_proof",
    srcs = ["losses.py"],
    args = ["machines"],
    data = ["//tests/netcluster"],
    mpirun = True,
    tags = ["no-sandbox"],
    deps = ["//tests:kills"],
)

driver_proof(
    name = "curve_proof",
    srcs = ["losses.py"],
    args = ["curve", "--count=20"],
    data = ["//experiments/configs:quickstart.textproto"],
    mpirun = True,
    deps = ["//tests:kills"],
)
