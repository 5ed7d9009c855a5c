load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "threads",
    interface = "//comm:backend",
    test_deps = ["//comm/testing:backend_conformance", "//core:status"],
    deps = [
        ":shared_sums",
        "//comm:backend_facts",
        "//comm:colocation",
        "//comm:first_cause",
        "//comm:mailbox",
        "//comm:message_pool",
        "//core:clock",
        "//core:part_loader",
        "//core:status",
        "//core/device",
        "//third_party/glog",
    ],
)

starling_library(
    name = "sum_in_place",
    deps = ["//core:buffer", "//core:layout", "//core/ops"],
)

starling_library(
    name = "shared_sums",
    deps = [
        ":sum_in_place",
        "//comm:communicator",
        "//comm:compute_slots",
        "//comm:exchanging",
        "//third_party/glog",
    ],
)

starling_test(
    name = "shared_sums_test",
    deps = [
        ":sum_in_place",
        ":threads",
        "//comm:backend",
        "//comm:communicator",
        "//core:create_from_text",
        "//core:status",
        "//core/ops",
        "//core/random",
    ],
)

# On a card that this machine need not have.
starling_test(
    name = "threads_device_test",
    deps = [
        ":threads",
        "//comm:backend",
        "//comm/testing:backend_conformance",
        "//core:create_from_text",
        "//core:status",
        "//core/device",
        "//core/device:pretend_device",
        "//core/ops",
    ],
)
