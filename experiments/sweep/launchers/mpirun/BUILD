load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "mpirun",
    interface = "//experiments/sweep:launcher",
    test_main = "//experiments/sweep/testing:launcher_conformance",
    deps = ["//core:status", "//core/files:names", "//experiments/sweep/queue:child_process"],
)
