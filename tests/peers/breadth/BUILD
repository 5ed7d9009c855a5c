load("//tools/packages:needs.bzl", "python_test")

python_test(
    name = "table_test",
    size = "small",
    srcs = [
        "table.py",
        "table_test.py",
    ],
)
