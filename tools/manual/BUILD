py_library(
    name = "library",
    srcs = [
        "check.py",
        "fields.py",
        "pages.py",
        "python_api.py",
        "reference.py",
    ],
    visibility = ["//tests:__pkg__"],
)

# Builds the manual as a website. It reads the source tree.
py_binary(
    name = "manual",
    srcs = ["manual.py"],
    visibility = ["//docs:__pkg__"],
    deps = [
        ":library",
        "//tools:debian_python",
    ],
)

# Rewrites the generated pages in the source tree. //tests:docs_test checks that they are current.
py_binary(
    name = "write_reference",
    srcs = ["write_reference.py"],
    args = ["$(location //experiments:starling)"],
    data = ["//experiments:starling"],
    visibility = ["//docs:__pkg__"],
    deps = [
        ":library",
        "//tools:debian_python",
    ],
)

py_test(
    name = "manual_test",
    size = "medium",
    srcs = [
        "manual.py",
        "manual_test.py",
        "write_reference.py",
    ],
    data = glob(["theme/**"]) + [
        "mkdocs.yml",
        "//core/config:options.proto",
    ],
    deps = [
        ":library",
        "//tools:debian_python",
    ],
)

py_test(
    name = "python_api_test",
    size = "small",
    srcs = ["python_api_test.py"],
    deps = [":library"],
)
