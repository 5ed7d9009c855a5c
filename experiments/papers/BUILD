# What the papers behind Starling claim, tried:  ./bazelw run //experiments:papers
py_library(
    name = "page",
    srcs = ["page.py", "rows.py"],
    deps = ["//experiments/output:figure"],
)

py_binary(
    name = "papers",
    srcs = ["papers.py"],
    data = ["//experiments:starling"],
    visibility = ["//experiments:__pkg__", "//tests:__pkg__"],
    deps = [":page", "//tools:debian_python"],
)

py_test(
    name = "page_test",
    size = "small",
    srcs = ["page_test.py"],
    data = ["results.json", "//docs:papers"],
    deps = [":page"],
)
