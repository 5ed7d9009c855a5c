# Starts a program many times but loads it once (warm_start.py). Its test is //tests:warm_start_test.

py_library(
    name = "warm_start",
    testonly = True,
    srcs = [
        "broker.py",
        "interpreter.py",
        "warm_start.py",
    ],
    data = [
        ":client",
        ":server.so",
    ],
    visibility = [
        "//tests:__subpackages__",
        "//tools:__pkg__",
    ],
)

cc_library(
    name = "request",
    testonly = True,
    hdrs = ["request.h"],
)

cc_binary(
    name = "client",
    testonly = True,
    srcs = ["client.cc"],
    deps = [":request"],
)

cc_binary(
    name = "server.so",
    testonly = True,
    srcs = ["server.cc"],
    linkopts = ["-ldl"],
    linkshared = True,
    deps = [":request"],
)
