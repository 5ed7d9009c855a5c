# The build backend that pyproject.toml names. pip runs it, not Bazel.
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")
load("//tools/packages:needs.bzl", "python_test")

py_library(
    name = "backend",
    srcs = ["backend.py", "contents.py", "licences.py"],
    data = ["no_mpi.c", "//:LICENSE"],
    imports = ["."],
    deps = ["//third_party/conda"],
)

py_test(
    name = "setup_test",
    size = "small",
    srcs = ["setup_test.py"],
    data = ["//:bazelw"],
    deps = [":backend"],
)

python_test(
    name = "wheel_test",
    srcs = ["wheel_test.py", "installed_cases.py"],
    data = ["//python:files", "//python:libstarling_program.so"],
    legacy_create_init = False,
    needs = ["patchelf", "python3-pip", "python3-torch"],
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    deps = [":backend"],
)

# For .ci/release.
py_library(
    name = "release",
    srcs = ["clean_root.py", "installed_cases.py", "release_test.py"],
    deps = [":backend"],
)
