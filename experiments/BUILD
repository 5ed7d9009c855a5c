load("//core:library.bzl", "starling_library", "starling_test")
load("//experiments:experiment.bzl", "DEFAULT_PLUGINS", "VERBS", "starling_experiment", "starling_sweep")
load("//third_party/cuda:cuda_library.bzl", "with_cuda")
load("//third_party/unity:batches.bzl", "unity_batches")

package(default_visibility = ["//experiments:__subpackages__", "//python:__subpackages__", "//tests:__subpackages__"])

# The one binary with everything.
starling_experiment(
    name = "starling",
    # starling::WarmUpPython(), for tools/warm_start.
    linkopts = ["-Wl,--export-dynamic-symbol=_ZN8starling12WarmUpPythonEv"],
    visibility = ["//visibility:public"],
)

# Only what the quickstart needs, so that a newcomer waits half as long for the first table; and all
# algorithms, optimizers and topologies, to play with.
QUICKSTART_PLUGINS = [
    plugin
    for plugin in DEFAULT_PLUGINS
    if "//optim/" in plugin or "//topology/" in plugin or "/sinks/" in plugin
] + [
    "//comm/backends/threads",
    "//data/datasets/fashion_mnist",
    "//data/partitions/iid",
    "//models/convnet",
]

starling_experiment(
    name = "quickstart",
    config = "//experiments/configs:quickstart.textproto",
    plugins = QUICKSTART_PLUGINS,
    verbs = ["train"],
    visibility = ["//visibility:public"],
)

cc_library(name = "all_libraries", deps = [":main"] + DEFAULT_PLUGINS + VERBS.values())

cc_library(name = "quickstart_libraries", deps = [":main", VERBS["train"]] + QUICKSTART_PLUGINS)

# The quickstart and the Python engine are parts of the program, and compile little more than they hold.
unity_batches(
    name = "batches",
    programs = select({
        "//third_party/pybind11:is_there": ["//python:libstarling_core.so_deps"],
        "//conditions:default": [],
    }) + [":quickstart_libraries", ":all_libraries"],
    tags = ["manual"],
    visibility = ["//third_party/unity:__pkg__"],
)

starling_sweep(
    name = "ablation",
    config = "//experiments/configs:ablation.textproto",
    visibility = ["//visibility:public"],
)

# The leaderboard of all methods:  ./bazelw run //experiments:league
alias(name = "league", actual = "//tools/league")

# What the papers behind Starling claim, tried, and docs/reproductions.md with what came out.
alias(
    name = "papers",
    actual = "//tools/papers",
    visibility = ["//visibility:public"],
)

starling_library(
    name = "driver",
    deps = [
        "//core:events",
        "//core:installed",
        "//core:version",
        "//core/config:nearest",
        "//core/memory:exhaustion",
        "//experiments/commands",
        "//experiments/launch",
        "//experiments/launch:built_in_config",
        "//experiments/record/origin:build_stamp",
    ],
)

starling_test(name = "driver_test", deps = [":driver", "//core:version", "//experiments/commands"])

starling_library(
    name = "main",
    hdrs = [],
    batched = False,  # A test that links the batch would take this main for its own.
    visibility = ["//visibility:public"],
    deps = [
        "//experiments/launch:built_in_config",
        ":driver",
        "//third_party/gflags",
        "//third_party/glog",
    ] + with_cuda(["//core/device/cuda"]),
)

# The plug-ins of the smallest training there is, for tests: every worker has a quadratic, on threads.
starling_library(
    name = "smallest_run",
    testonly = True,
    srcs = [],
    hdrs = [],
    deps = [
        "//comm/backends/threads",
        "//data/datasets/no_data",
        "//data/partitions/iid",
        "//models/quadratic",
        "//optim/optimizers/sgd",
        "//optim/schedules/constant",
    ],
)
