py_library(
    name = "pages",
    srcs = [
        "collect.py",
        "definition.py",
        "page.py",
    ],
    deps = ["//experiments/output:figure"],
)

# All methods on the same tasks, and docs/league. It reads and writes the source tree.
py_binary(
    name = "league",
    srcs = ["league.py"],
    args = ["--starling=$(location //experiments:starling)"],
    data = ["//experiments:starling"],
    visibility = ["//experiments:__pkg__"],
    deps = [":pages", "//tools:debian_python"],
)

# Reads recipes and styles of the tree, so it runs outside the sandbox.
py_test(
    name = "league_test",
    size = "medium",
    srcs = ["league_test.py", "league.py"],
    args = ["$(location //experiments:starling)"],
    data = ["//experiments:starling"],
    tags = ["external", "local", "no-sandbox"],
    deps = [":pages", "//tools:debian_python"],
)
