# What happens where a package of third_party/debian-packages-test.txt is missing.
package(default_visibility = ["//:__subpackages__"])

exports_files(["needs.py"])

py_library(
    name = "needs",
    testonly = True,
    srcs = ["needs.py"],
    data = ["//third_party:debian-packages-test.txt"],
    deps = ["//tools:case_times"],
)

py_test(
    name = "bazelw_test",
    size = "small",
    srcs = ["bazelw_test.py"],
    data = [
        "report_missing.py",
        "//:.bazelversion",
        "//:bazelw",
        "//:starling",
        "//third_party:installer",
        "//tools:bazel",
    ],
    deps = [
        ":needs",
        "//tools/checks",
    ],
)
