load("//core:library.bzl", "starling_library", "starling_test")

starling_library(
    name = "stand_in",
    testonly = True,
    deps = [
        "//core:status",
        "//core/files:file_io",
        "//experiments:smallest_run",
        "//experiments/sweep:session",
        "//experiments/sweep/expansion",
        "//experiments/sweep/expansion:definition",
        "//optim/algorithms/allreduce",
        "//topology/ring",
    ],
)

# It has the test's main, so plugin_library takes it as test_main.
starling_library(
    name = "launcher_conformance",
    testonly = True,
    visibility = ["//visibility:public"],
    deps = [
        ":stand_in",
        "//core:create_from_text",
        "//core:status",
        "//core/files:file_io",
        "//core/files:test_files",
        "//experiments/launch",
        "//experiments/sweep:launcher",
        "//experiments/sweep/expansion",
        "//experiments/sweep/expansion:definition",
        "//experiments/sweep/queue:fork_server",
        "//third_party/gtest",
    ],
    alwayslink = True,
)

starling_test(
    name = "launcher_conformance_test",
    main = ":launcher_conformance",
    deps = [
        "//core:registry",
        "//core:status",
        "//core:subprocess",
        "//experiments/launch",
        "//experiments/sweep:launcher",
        "//third_party/gtest",
        "//third_party/protobuf",
    ],
)
