# The Python package. In a checkout:  ./bazelw build //python:package; export PYTHONPATH=$PWD/bazel-bin/python
load("//comm:plugins.bzl", "COMPRESSOR_PLUGINS")
load("//core:library.bzl", "embedded_texts", "starling_library")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS", "OPTIMIZER_PLUGINS", "SCHEDULE_PLUGINS")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")
load(":package_files.bzl", "package_files")
load(":shared_library.bzl", "starling_shared_library")
load(":testing.bzl", "package_test")

package(default_visibility = ["//:__subpackages__"])

# The program carries their text.
exports_files(["starling/_experiments/_drawing.py", "starling/fetch.py"])

# The module starling._engine, which needs no LibTorch.
starling_shared_library(
    name = "libstarling_core.so",
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    deps = ALGORITHM_PLUGINS + COMPRESSOR_PLUGINS + OPTIMIZER_PLUGINS + SCHEDULE_PLUGINS +
           TOPOLOGY_PLUGINS + ["//python/engine"],
)

embedded_texts(
    name = "sources",
    srcs = glob(["starling/**/*.py"]),
    below = "starling",
    function = "PackageInPython",
    header = "python/embedded.h",
)

starling_library(
    name = "embedded",
    srcs = ["embedded.cc", "sources.cc"],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        "//core/python:interpreter",
        "//python/engine",
        "//python/parts:metric",
        "//python/parts:partition",
    ],
    alwayslink = True,
)

# What a program needs to run algorithms, topologies and compressors in Python.
alias(
    name = "parts",
    actual = select({
        "//third_party/pybind11:is_there": ":embedded",
        "//conditions:default": "//python/parts:absent",
    }),
    tags = ["manual"],  # `test //...` would compile the library outside its unity batch.
    visibility = ["//visibility:public"],
)

package_files(
    name = "files",
    srcs = glob(["starling/**/*.py", "starling/**/*.pyi"]) + ["starling/py.typed"],
    engine = ":libstarling_core.so",
    tags = ["torch"],
)

# The package without the program, which only runs need.
py_library(name = "library", data = [":files"], imports = ["."], tags = ["torch"])

py_library(
    name = "package",
    data = ["//experiments:starling"],
    tags = ["torch"],
    visibility = ["//visibility:public"],
    deps = [":library"],
)

package_test(name = "import_test", program = False, needs = [])

package_test(name = "config_test", program = False, needs = ["python3-numpy"])

package_test(name = "peer_state_test", program = False)

package_test(name = "fetch_test", needs = [])

package_test(name = "jupyter_test", size = "medium")

package_test(
    name = "notebook_test",
    size = "medium",
    data = ["//docs:python_runs"],
    needs = ["python3-ipykernel", "python3-pandas", "python3-torch"],
)

package_test(
    name = "runs_test",
    size = "medium",
    data = ["//tests/releases/stored:archives"],
    needs = ["python3-pandas", "python3-torch"],
    deps = ["//tools:quick_start"],
)
