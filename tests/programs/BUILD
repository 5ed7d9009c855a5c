# The programs that hold the C++ tests of each top-level directory (third_party/unity/test_programs.bzl).
load("//core:library.bzl", "starling_library", "starling_test_program")
load("//experiments:experiment.bzl", "starling_experiment")
load("//tests:driver.bzl", "TEST_PLUGINS")

package(
    default_testonly = True,
    default_visibility = ["//:__subpackages__"],
)

starling_library(
    name = "chosen_cases",
    copts = ["-O0"],
    deps = ["//third_party/gtest"],
)

starling_library(
    name = "main",
    hdrs = [],
    deps = [":chosen_cases"],
)

starling_library(
    name = "torch_main",
    hdrs = [],
    deps = [
        ":chosen_cases",
        "//core:cpu_level",
        "//core:status",
    ],
)

PROGRAMS = [
    "cluster",
    "comm",
    "core",
    "data",
    "experiments",
    "models",
    "optim",
    "topology",
]

[starling_test_program(
    name = name,
    main = ":main",
) for name in PROGRAMS]

starling_test_program(
    name = "torch_models",
    main = ":torch_main",
    tags = ["torch"],
)

py_test(
    name = "programs_test",
    size = "small",
    srcs = ["programs_test.py"],
    args = PROGRAMS + ["torch_models"],
    data = PROGRAMS + ["torch_models"],
    tags = ["torch"],
)

# //experiments:starling as most tests start it, with fewer embedded Python modules.
starling_experiment(
    name = "starling",
    testonly = True,
    # starling::WarmUpPython(), for tools/warm_start.
    linkopts = ["-Wl,--export-dynamic-symbol=_ZN8starling12WarmUpPythonEv"],
    plugins = TEST_PLUGINS,
)
