load("//tools/packages:needs.bzl", "python_test")

py_library(
    name = "report",
    testonly = True,
    srcs = [
        "drawing.py",
        "prediction.py",
        "report.py",
        "results.py",
        "speedups.py",
        "tables.py",
    ],
    deps = ["//experiments/output:figure"],
)

python_test(
    name = "report_test",
    size = "small",
    srcs = ["report_test.py"],
    deps = [":report"],
)
