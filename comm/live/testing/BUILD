# Sites on threads, whose store and links are in memory, so that the sanitizers understand them.
load("//core:library.bzl", "starling_library")

package(
    default_testonly = True,
    default_visibility = ["//:__subpackages__"],
)

starling_library(
    name = "courier",
    deps = ["//core/random"],
)

starling_library(
    name = "life",
    srcs = [],
)

starling_library(
    name = "memory_store",
    deps = [
        ":courier",
        ":life",
        "//comm/live:once_store",
    ],
)

starling_library(
    name = "memory_links",
    deps = [
        ":courier",
        ":life",
        "//comm:compute_slots",
        "//comm:exchanging",
        "//comm:mailbox",
        "//comm/live:link",
    ],
)

starling_library(name = "shard_sum")

starling_library(
    name = "test_sites",
    deps = [
        ":courier",
        ":life",
        ":memory_links",
        ":memory_store",
        ":shard_sum",
        "//comm:faults_cc_proto",
        "//comm/live:live_members",
        "//comm/live:members",
        "//comm/live:roster",
        "//third_party/gtest",
    ],
)

starling_library(
    name = "summing_loop",
    srcs = [],
    deps = [
        ":test_sites",
        "//comm/live:member_communicator",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//third_party/gtest",
    ],
)
