# The build backend that pyproject.toml names. pip runs it, not Bazel.
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")
load("//tools/packages:needs.bzl", "python_test")

# A test's wheel has these only if the test declares them (debian_wheel.py).
WHOLE_WHEEL = [
    "//:README.md",
    "//docs:examples",
    "//python:adapters",
]

py_library(
    name = "backend",
    srcs = [
        "backend.py",
        "check_tag.py",
        "contents.py",
        "examples.py",
        "libraries.py",
        "licences.py",
        "metadata.py",
        "parts.py",
        "sources.py",
        "symbol_versions.py",
        "users_torch.py",
        "vendor.py",
    ],
    data = [
        "no_mpi.c",
        "//:LICENSE",
        "//:pyproject.toml",
        "//core:version.h",
    ],
    imports = ["."],
    deps = ["//third_party/conda"],
)

py_test(
    name = "setup_test",
    size = "small",
    srcs = ["setup_test.py"],
    data = [
        "//:CITATION.cff",
        "//:README.md",
        "//:bazelw",
    ],
    deps = [":backend"],
)

py_library(
    name = "debian_wheel",
    srcs = ["debian_wheel.py"],
    data = [
        "//python:files",
    ] + [
        "//python/native:libstarling_%s.so" % name
        for name in [
            "core",
            "engine",
            "program",
            "python",
        ]
    ],
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    deps = [":backend"],
)

python_test(
    name = "wheel_test",
    srcs = [
        "installed_cases.py",
        "wheel_test.py",
    ],
    data = WHOLE_WHEEL + [
        "//python/native:libstarling_sim.so",
        "//python/native:libstarling_torch.so",
    ],
    legacy_create_init = False,
    needs = [
        "patchelf",
        "python3-pip",
        "python3-torch",
    ],
    tags = ["torch"],
    target_compatible_with = PYTHON_ONLY,
    deps = [":debian_wheel"],
)

exports_files(
    ["current_torch.py"],
    visibility = ["//python/release_tests:__pkg__"],
)

py_binary(
    name = "pinned_packages",
    srcs = ["pinned_packages.py"],
    deps = ["//third_party/conda"],
)

py_library(
    name = "pinned_tests",
    srcs = [
        "forked_tests.py",
        "installed_tests.py",
        "pinned_packages.py",
        "pinned_tests.py",
    ],
    tags = ["torch"],
    visibility = ["//python/release_tests:__pkg__"],
    deps = [
        ":debian_wheel",
        "//tools:case_times",
    ],
)

py_binary(
    name = "current_torch",
    srcs = ["current_torch.py"],
    data = WHOLE_WHEEL,
    legacy_create_init = False,
    tags = ["torch"],
    deps = [":pinned_tests"],
)

# For .ci/release.
py_library(
    name = "release",
    srcs = [
        "clean_root.py",
        "installed_cases.py",
        "release_test.py",
    ],
    deps = [":backend"],
)
