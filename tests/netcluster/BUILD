load("//python:testing.bzl", "package_test")
load("//tests:driver.bzl", "driver_proof", "driver_test")

# An emulated cluster for tests and benchmarks; see `tests/netcluster/run --help`.
filegroup(
    name = "netcluster",
    srcs = ["events.py", "run", "wire.py"],
    visibility = ["//tests:__subpackages__"],
)

# Emulated sites, which a test drives itself. It needs the tag "no-sandbox".
py_library(
    name = "sites",
    testonly = True,
    srcs = ["sites.py", "wire.py"],
    visibility = ["//tests:__subpackages__"],
)

# The same behind NAT, with an SSH relay.
py_library(
    name = "lab",
    testonly = True,
    srcs = ["lab.py"],
    visibility = ["//python:__subpackages__", "//tests:__subpackages__"],
    deps = [":sites", "//tools/packages:needs"],
)

# Makes namespaces and measures rates: outside the sandbox, with nothing beside it.
py_test(
    name = "netcluster_test",
    size = "medium",
    srcs = ["netcluster_test.py"],
    data = ["traffic.py", ":netcluster"],
    tags = ["exclusive", "mpi", "no-sandbox"],
)

py_library(
    name = "wide_area",
    testonly = True,
    srcs = ["wide_area.py"],
    deps = [":sites", "//tests:starling"],
)

driver_test(
    name = "links_test",
    size = "large",
    tags = ["no-sandbox"],
    deps = [":wide_area"],
)

# Takes 80 minutes, so give it --test_timeout=7200.
driver_proof(
    name = "links_proof",
    tags = ["no-sandbox"],
    deps = [":wide_area"],
)

driver_proof(
    name = "slow_start_proof",
    data = ["slow_start_stage.py"],
    tags = ["no-sandbox"],
    deps = [":sites"],
)

package_test(
    name = "advice_proof",
    size = "large",
    data = ["advice_worker.py", ":netcluster"],
    tags = ["exclusive", "manual", "mpi", "no-sandbox", "proof"],
)

# Predictions held against measurements: 30 of gossip and All-Reduce, and 5 of pipelines.
[driver_proof(
    name = proof,
    data = [":netcluster"],
    mpirun = True,
    tags = ["no-sandbox"],
) for proof in ["compare_proof", "placement_proof"]]
