# The Python package. In a checkout:  ./bazelw build //python:package; export PYTHONPATH=$PWD/bazel-bin/python
load("//comm:plugins.bzl", "COMPRESSOR_PLUGINS")
load("//core:library.bzl", "starling_library")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS", "OPTIMIZER_PLUGINS", "SCHEDULE_PLUGINS")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")
load(":embedded.bzl", "embedded_package")
load(":package_files.bzl", "package_files")
load(":shared_library.bzl", "starling_shared_library")
load(":testing.bzl", "package_test")

package(default_visibility = ["//:__subpackages__"])

# The program carries their text.
exports_files([
    "starling/_experiments/_drawing.py",
    "starling/fetch.py",
])

# The module starling._engine, which needs no LibTorch.
starling_shared_library(
    name = "libstarling_core.so",
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    deps = ALGORITHM_PLUGINS + COMPRESSOR_PLUGINS + OPTIMIZER_PLUGINS + SCHEDULE_PLUGINS +
           TOPOLOGY_PLUGINS + ["//python/engine"],
)

starling_library(
    name = "embedded",
    target_compatible_with = PYTHON_ONLY,
    deps = [
        "//core/python:interpreter",
        "//python/engine:without_chooser",
        "//python/parts:metric",
        "//python/parts:partition",
    ],
    alwayslink = True,
)

# What a program needs to run algorithms, topologies and compressors in Python.
embedded_package(
    name = "parts",
    srcs = glob(["starling/**/*.py"]),
    visibility = ["//visibility:public"],
)

# The same with only the modules that C++ and such plug-ins import. The tests' programs link it, so
# that their results survive an edit of any other module, or of auto's chooser.
embedded_package(
    name = "parts_for_tests",
    srcs = [
        "starling/__init__.py",
        "starling/_base/__init__.py",
        "starling/_base/_config.py",
        "starling/_base/_errors.py",
        "starling/_base/_nested.py",
        "starling/_base/_torch_internals.py",
        "starling/_base/_warnings.py",
        "starling/methods.py",
        "starling/topologies.py",
    ] + glob([
        "starling/_base/gpu/*.py",
        "starling/_plugins/*.py",
        "starling/_stored/*.py",
    ]),
    engine = "//python/engine:without_chooser",
)

# An installed program runs inside Python, and imports the installed package.
embedded_package(
    name = "parts_for_wheel",
    srcs = [],
)

ADAPTERS = [
    "starling/accelerate.py",
    "starling/fabric.py",
    "starling/hf.py",
    "starling/lightning.py",
] + glob(["starling/_frameworks/*.py"])

package_files(
    name = "files",
    srcs = glob(
        [
            "starling/**/*.py",
            "starling/**/*.pyi",
        ],
        exclude = ADAPTERS,
    ) + ["starling/py.typed"],
    library = ":libstarling_core.so",
    library_path = "starling/_engine.so",
    tags = ["torch"],
)

# What a script needs beyond :package to quantize on a GPU. It takes a CUDA toolkit.
package_files(
    name = "kernels",
    library = "//python/native:libstarling_kernels.so",
    library_path = "starling/_base/gpu/kernels.cuda.so",
    tags = ["manual"],
)

package_files(
    name = "adapters",
    srcs = ADAPTERS,
)

# The package without the program, which only runs need, and without the frameworks' adapters.
py_library(
    name = "library",
    data = [":files"],
    imports = ["."],
    tags = ["torch"],
)

py_library(
    name = "package",
    data = [
        ":adapters",
        "//experiments:starling",
    ],
    tags = ["torch"],
    visibility = ["//visibility:public"],
    deps = [":library"],
)

package_test(
    name = "import_test",
    needs = [],
    program = False,
)

package_test(
    name = "config_test",
    needs = ["python3-numpy"],
    program = False,
)

package_test(
    name = "peer_state_test",
    program = False,
)

package_test(
    name = "fetch_test",
    needs = [],
)

package_test(
    name = "jupyter_test",
    size = "medium",
)

package_test(
    name = "notebook_test",
    size = "medium",
    data = ["//docs:python_runs"],
    needs = [
        "python3-ipykernel",
        "python3-pandas",
        "python3-torch",
    ],
)

package_test(
    name = "runs_test",
    size = "medium",
    data = ["//tests/releases/stored:archives"],
    needs = [
        "python3-pandas",
        "python3-torch",
    ],
    deps = ["//tools:quick_start"],
)
