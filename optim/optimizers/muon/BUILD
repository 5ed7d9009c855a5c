load("//core:plugin.bzl", "plugin_library")

plugin_library(
    name = "muon",
    srcs = ["muon.cc", "newton_schulz.cc", "newton_schulz.h"],
    interface = "//optim:optimizer",
    test_deps = [
        "//core:buffer",
        "//core:create_from_text",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//optim/optimizers/adam",
        "//optim/optimizers/sgd",
        "//optim/testing:optimizer_conformance",
    ],
    deps = [
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/device:arena",
        "//core/device:extensions",
        "//core/device:host_detour",
        "//core/ops",
        "//core/ops:library_product",
        "//core/ops:matrix_product",
    ],
)
