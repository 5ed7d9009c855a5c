load("//python:testing.bzl", "package_test")
load("//tests:driver.bzl", "driver_proof", "driver_test")

# Runs on emulated machines that share no disk. They make namespaces, so no sandbox.

py_library(
    name = "site_run",
    testonly = True,
    srcs = ["site_run.py"],
    visibility = ["//tests:__subpackages__"],
    deps = [
        "//tests:starling",
        "//tests/netcluster:sites",
    ],
)

driver_test(
    name = "sites_test",
    size = "large",
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests/netcluster:sites",
    ],
)

driver_test(
    name = "stores_test",
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests/netcluster:sites",
    ],
)

driver_test(
    name = "histories_test",
    size = "large",
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests/netcluster:sites",
    ],
)

driver_test(
    name = "situations_test",
    size = "large",
    mpirun = True,
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests:kills",
        "//tests/netcluster:sites",
    ],
)

driver_test(
    name = "relay_test",
    size = "large",
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests/netcluster:lab",
        "//tests/netcluster:sites",
    ],
)

package_test(
    name = "relay_loop_test",
    size = "large",
    data = ["relay_loop.py"],
    tags = ["no-sandbox"],
    deps = [
        "//tests/netcluster:lab",
        "//tests/netcluster:sites",
    ],
)

py_library(
    name = "rates",
    testonly = True,
    srcs = ["rates.py"],
    deps = [
        "//tests:starling",
        "//tests/netcluster:sites",
    ],
)

driver_proof(
    name = "relay_rate_proof",
    tags = ["no-sandbox"],
    deps = [
        ":rates",
        "//tests/netcluster:lab",
        "//tests/netcluster:sites",
    ],
)

driver_proof(
    name = "long_link_proof",
    data = ["bare_streams.py"],
    tags = ["no-sandbox"],
    deps = [
        ":rates",
        "//tests/netcluster:sites",
    ],
)

# No driver_proof, which would run alone: this one mostly waits, and judges no time.
driver_test(
    name = "failures_proof",
    size = "enormous",
    srcs = ["proofs.py"],
    args = ["failures"],
    tags = [
        "manual",
        "no-sandbox",
        "proof",
    ],
    deps = [
        ":site_run",
        "//tests/netcluster:sites",
    ],
)

[driver_proof(
    name = proof,
    srcs = ["proofs.py"],
    args = [proof.split("_")[0]],
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests/netcluster:sites",
    ],
) for proof in [
    "bytes_proof",
    "cost_proof",
]]

driver_proof(
    name = "situations_proof",
    tags = ["no-sandbox"],
    deps = [
        ":site_run",
        "//tests/netcluster:sites",
    ],
)
