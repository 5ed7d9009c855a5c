load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "linear_wsd",
    interface = "//optim:schedule",
    proto_deps = ["//optim/schedules:warmup_proto"],
    test_deps = [
        "//core:create_from_text",
        "//optim/testing:schedule_conformance",
    ],
    deps = [
        "//core:status",
        "//optim/schedules:warmup",
    ],
)
