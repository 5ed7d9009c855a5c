load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "rehearsal",
    srcs = [],
    deps = [":rehearsed_workers", "//comm:backend", "//comm:communicator"],
)

starling_library(
    name = "rehearsed_workers",
    srcs = ["rehearsal_world.cc", "rehearsal_world.h", "rehearsed_workers.cc"],
    deps = [
        "//comm:communicator",
        "//comm:exchanging",
        "//core:buffer",
        "//core:clock",
        "//core:status",
        "//core/memory:thread_room",
        "//third_party/glog",
    ],
)

starling_test(
    name = "rehearsal_test",
    deps = [":rehearsal", "//comm:communicator", "//core:buffer", "//core:status"],
)
