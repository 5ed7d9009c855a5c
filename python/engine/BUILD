load("//core:library.bzl", "starling_library")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "bindings",
    target_compatible_with = PYTHON_ONLY,
    deps = ["//third_party/pybind11"],
    alwayslink = True,
)

# All of starling._engine.
cc_library(
    name = "engine",
    deps = [
        ":bindings",
    ],
)
