# What lets CI reuse a result, and choose its tests.
py_library(
    name = "checks",
    srcs = [
        "affected_sources.py",
        "bazel_inputs.py",
        "cached.py",
        "changed.py",
        "digests.py",
        "membership.py",
        "parts.py",
        "prune_cache.py",
        "record.py",
        "result_cache.py",
        "table.py",
        "targets.py",
    ],
    visibility = ["//tools:__subpackages__"],
)

py_library(
    name = "test_repository",
    testonly = True,
    srcs = ["test_repository.py"],
    deps = [":checks"],
)

py_test(
    name = "checks_test",
    size = "small",
    srcs = ["checks_test.py"],
    deps = [
        ":checks",
        ":test_repository",
    ],
)

py_test(
    name = "parts_test",
    size = "small",
    srcs = ["parts_test.py"],
    deps = [
        ":checks",
        ":test_repository",
    ],
)

py_test(
    name = "scripts_test",
    size = "small",
    srcs = ["scripts_test.py"],
    data = ["//:ci_scripts"],
    deps = [
        ":checks",
        ":test_repository",
        "//tools:slowest",
        "//tools:tally",
    ],
)
