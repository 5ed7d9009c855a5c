load("//core:library.bzl", "starling_test")
load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "threads",
    interface = "//comm:backend",
    test_deps = ["//comm/testing:backend_conformance", "//core:status"],
    deps = [
        "//comm:backend_facts",
        "//comm:first_cause",
        "//comm:mailbox",
        "//core:clock",
        "//core:status",
        "//core/device",
        "//third_party/glog",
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
