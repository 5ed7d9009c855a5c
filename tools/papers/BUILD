# What the papers behind Starling claim, tried:  ./bazelw run //experiments:papers
py_library(
    name = "verdict",
    srcs = ["verdict.py"],
)

py_library(
    name = "page",
    srcs = [
        "page.py",
        "results.py",
        "rows.py",
    ],
    data = ["page.md"],
    deps = [
        ":verdict",
        "//experiments/output:figure",
    ],
)

py_library(
    name = "library",
    srcs = ["papers.py"],
    data = glob(["results/*.json"]),
    visibility = ["//tests:__pkg__"],
    deps = [
        ":page",
        ":verdict",
        "//tools:debian_python",
    ],
)

py_binary(
    name = "papers",
    srcs = ["papers.py"],
    data = ["//experiments:starling"],
    visibility = [
        "//experiments:__pkg__",
        "//tests:__pkg__",
    ],
    deps = [":library"],
)

py_binary(
    name = "shuffled_cluster",
    srcs = ["shuffled_cluster.py"],
)

py_test(
    name = "page_test",
    size = "small",
    srcs = ["page_test.py"],
    data = glob(["results/*.json"]) + ["//docs:papers"],
    deps = [":page"],
)

py_test(
    name = "shuffled_cluster_test",
    size = "small",
    srcs = ["shuffled_cluster_test.py"],
    deps = [":shuffled_cluster"],
)

py_test(
    name = "verdict_test",
    size = "small",
    srcs = ["verdict_test.py"],
    deps = [":verdict"],
)
