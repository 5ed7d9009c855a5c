load("//core:library.bzl", "starling_library", "starling_test")
load("//core:plugin.bzl", "plugin_library")

starling_library(name = "introduction", deps = ["//comm/processes:names"])

starling_test(name = "introduction_test", deps = [":introduction"])

starling_test(
    name = "gathering_test",
    deps = [
        ":tcp",
        "//comm:backend",
        "//comm/processes:control_channel",
        "//comm/processes:gathering",
        "//core:buffer",
        "//core:create_from_text",
        "//core:status",
    ],
)

plugin_library(
    name = "tcp",
    interface = "//comm:backend",
    test_deps = [
        "//comm/testing:backend_conformance",
        "//comm/testing:forked_world",
        "//core:create_from_text",
        "//core:status",
    ],
    test_main = "//third_party/gtest",
    deps = [
        ":introduction",
        "//comm:backend_facts",
        "//comm:mailbox",
        "//comm/processes:gathering",
        "//comm/processes:launch_environment",
        "//comm/processes:names",
        "//comm/processes:network",
        "//comm/processes:process_group",
        "//comm/processes:rendezvous",
        "//comm/transport",
        "//core:clock",
        "//core:status",
    ],
)
