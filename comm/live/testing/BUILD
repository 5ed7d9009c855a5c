# Sites on threads, whose store and links are in memory, so that the sanitizers understand them.
load("//core:library.bzl", "starling_library")

package(
    default_testonly = True,
    default_visibility = ["//:__subpackages__"],
)

starling_library(
    name = "delivery_queue",
    deps = ["//core/random"],
)

starling_library(
    name = "process_liveness",
    srcs = [],
)

starling_library(
    name = "memory_store",
    deps = [
        ":delivery_queue",
        ":process_liveness",
        "//comm/live:write_once_store",
    ],
)

starling_library(
    name = "memory_links",
    deps = [
        ":delivery_queue",
        ":process_liveness",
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
        ":delivery_queue",
        ":memory_links",
        ":memory_store",
        ":process_liveness",
        ":shard_sum",
        "//comm:faults_cc_proto",
        "//comm/live:live_members",
        "//comm/live:members",
        "//comm/live:membership_agent",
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
