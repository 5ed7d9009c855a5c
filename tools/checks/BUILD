# What lets .ci/run reuse a result, and choose the tests of a change.
py_library(
    name = "checks",
    srcs = [
        "affected_sources.py",
        "bazel_inputs.py",
        "cached.py",
        "changed.py",
        "digests.py",
        "prune_cache.py",
        "result_cache.py",
    ],
    visibility = [
        "//tests/layering:__pkg__",
        "//tools:__subpackages__",
    ],
)

py_test(
    name = "checks_test",
    size = "small",
    srcs = ["checks_test.py"],
    data = ["//:ci_scripts"],
    deps = [
        ":checks",
        "//tools:slowest",
        "//tools:tally",
    ],
)
