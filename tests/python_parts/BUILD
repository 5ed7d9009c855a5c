load("//python:testing.bzl", "package_test")

py_library(
    name = "support",
    testonly = True,
    srcs = [
        "samples.py",
        "seeing.py",
        "stateful.py",
        "support.py",
    ],
    data = [
        "//docs:methods/demuon.py",
        "//docs:methods/tracking.py",
    ],
    imports = ["."],
    tags = ["torch"],
)

package_test(
    name = "attributes_test",
    size = "medium",
    program = False,
    deps = [":support"],
)

package_test(
    name = "in_process_test",
    size = "medium",
    program = False,
    deps = [":support"],
)

package_test(
    name = "in_runs_test",
    size = "large",
    tags = ["mpi"],
    deps = [
        ":support",
        "//tools:quick_start",
    ],
)

package_test(
    name = "research_test",
    size = "medium",
    data = ["directed.py"],
    deps = [
        ":support",
        "//tools:quick_start",
    ],
)

package_test(
    name = "seeing_test",
    size = "medium",
    deps = [
        ":support",
        "//tools:quick_start",
    ],
)

package_test(
    name = "partition_test",
    size = "medium",
    data = ["partitions.py"],
    imports = ["."],
    deps = ["//tools:quick_start"],
)

package_test(
    name = "scoring_test",
    size = "medium",
    data = ["scoring.py"],
    imports = ["."],
    needs = [
        "python3-pandas",
        "python3-torch",
    ],
    deps = ["//tools:quick_start"],
)

package_test(
    name = "packages_test",
    size = "medium",
    deps = ["//tools:quick_start"],
)
