# An emulated GPU beneath PyTorch's CUDA build (referee.py). Its tests are in python/release_tests.

# referee.py compiles these files itself, so that it needs no Bazel. This target is for the linter.
cc_library(
    name = "runtime",
    testonly = True,
    srcs = glob(["*.cc"]),
    hdrs = glob(["*.h"]),
    copts = [
        "-Wall",
        "-Wextra",
        "-Werror",
    ],
)

filegroup(
    name = "files",
    srcs = glob([
        "*.cc",
        "*.h",
        "*.py",
    ]),
    visibility = ["//python/release_tests:__pkg__"],
)
