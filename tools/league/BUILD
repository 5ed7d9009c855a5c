py_library(
    name = "pages",
    srcs = [
        "arrays.py",
        "collect.py",
        "definition.py",
        "divisions.py",
        "finetune.py",
        "gates.py",
        "gpu.py",
        "page.py",
        "piece.py",
        "program.py",
        "scores.py",
        "store.py",
    ],
    deps = ["//experiments/output:figure"],
)

# Trains the rows that are missing, and writes docs/leaderboard.md. It works in the source tree.
py_binary(
    name = "league",
    srcs = ["league.py"],
    args = ["--starling=$(location //experiments:starling)"],
    data = ["//experiments:starling"],
    visibility = ["//experiments:__pkg__"],
    deps = [
        ":pages",
        "//tools:debian_python",
    ],
)

# What the leaderboard is defined by. The code finds these files in the source tree.
filegroup(
    name = "definitions",
    srcs = glob([
        "gpu/*",
        "results/**",
        "tasks/*",
    ]) + [
        "page.md",
        "//experiments/recipes:files",
    ],
)

py_test(
    name = "page_test",
    size = "small",
    srcs = ["page_test.py"],
    data = [
        ":definitions",
        "//docs:leaderboard",
    ],
    tags = ["no-sandbox"],
    deps = [":pages"],
)

py_test(
    name = "league_test",
    size = "medium",
    srcs = [
        "league.py",
        "league_test.py",
    ],
    args = ["$(location //tests/programs:starling)"],
    data = [
        ":definitions",
        "//:LICENSE",
        "//tests/programs:starling",
    ],
    tags = [
        "no-sandbox",
        "torch",
    ],
    deps = [
        ":pages",
        "//tools:debian_python",
        "//tools:quick_start",
        "//tools/packages:needs",
    ],
)
