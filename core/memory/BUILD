load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "limits")

starling_test(
    name = "limits_test",
    deps = [":limits"],
)

starling_library(
    name = "fit",
    deps = [":limits"],
)

starling_library(
    name = "thread_room",
    deps = [":limits"],
)

starling_test(
    name = "thread_room_test",
    deps = [":thread_room"],
)

starling_library(
    name = "exhaustion",
    deps = [
        ":limits",
        ":thread_room",
        "//core:events",
    ],
)

starling_test(
    name = "exhaustion_test",
    linkopts = ["-ldl"],
    deps = [
        ":exhaustion",
        "//core:buffer",
    ],
)
