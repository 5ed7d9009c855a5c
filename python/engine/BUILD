load("//core:library.bzl", "starling_library")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "bindings",
    target_compatible_with = PYTHON_ONLY,
    deps = [
        "//core:version",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)

starling_library(
    name = "runs",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":bindings",
        "//core:registry",
        "//core:status",
        "//core/config:resolve",
        "//core/config:text",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/report:analysis",
        "//experiments/report:figures",
        "//experiments/report:run_input",
        "//experiments/report:sweep_input",
        "//third_party/pybind11",
        "//topology",
        "//topology/analysis",
    ],
    alwayslink = True,
)

# All of starling._engine.
cc_library(
    name = "engine",
    deps = [
        ":without_chooser",
        "//python/loop:chooser_bindings",
    ],
)

# Plug-ins in Python need no more than this.
cc_library(
    name = "without_chooser",
    deps = [
        ":bindings",
        ":runs",
        "//python/loop:all_reduce_bindings",
        "//python/loop:bindings",
        "//python/loop:member_bindings",
        "//python/loop:optimizer_bindings",
        "//python/loop:signal_bindings",
        "//python/parts",
    ],
)
