load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "local",
    interface = "//experiments/sweep:launcher",
    test_main = "//experiments/sweep/testing:launcher_conformance",
)
