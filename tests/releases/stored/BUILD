load("//core:library.bzl", "starling_test")
load("//python:testing.bzl", "package_test")
load("//tests:driver.bzl", "TEST_PLUGINS", "driver_test")

filegroup(
    name = "archives",
    srcs = glob(["*.tar.xz"]),
    visibility = ["//python:__subpackages__"],
)

# What python/release_tests/stored_*_test.py need from this folder.
filegroup(
    name = "scripts",
    srcs = [
        "loaded_state.py",
        "loops_test.py",
        "script_archives.py",
        "without_fsdp2.py",
        ":archives",
    ],
    visibility = ["//python:__subpackages__"],
)

driver_test(
    name = "stored_test",
    size = "large",
    data = [":archives"],
    deps = [
        "//tests:safetensors",
        "//tools:test_sample",
    ],
)

# Makes namespaces, so no sandbox.
driver_test(
    name = "sites_test",
    size = "large",
    data = [":archives"],
    tags = ["no-sandbox"],
    deps = [
        ":site_disks",
        "//tests/netcluster:sites",
    ],
)

py_library(
    name = "site_disks",
    testonly = True,
    srcs = ["site_disks.py"],
    deps = [
        "//tests/netcluster:sites",
        "//tests/sites:site_run",
    ],
)

# Makes namespaces too.
driver_test(
    name = "relay_test",
    size = "large",
    data = glob(["*.relay.tar.xz"]),
    tags = ["no-sandbox"],
    deps = [
        ":relay_disks",
        ":site_disks",
        "//tests/netcluster:lab",
        "//tests/netcluster:sites",
    ],
)

py_library(
    name = "relay_disks",
    testonly = True,
    srcs = ["relay_disks.py"],
    deps = [
        ":site_disks",
        "//tests/netcluster:lab",
        "//tests/netcluster:sites",
    ],
)

package_test(
    name = "loops_test",
    size = "medium",
    data = [":archives"],
    program = False,
    deps = [
        ":without_fsdp2",
        "//python/loop:workers",
    ],
)

py_library(
    name = "without_fsdp2",
    testonly = True,
    srcs = ["without_fsdp2.py"],
    imports = ["."],
)

starling_test(
    name = "fields_test",
    data = glob(["*.fields.txt"]),
    tags = ["torch"],
    deps = TEST_PLUGINS + [
        "//core:plugin_table",
        "//core/config:fields",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/commands",
        "//experiments/commands/inspection:describe_command",
        "//experiments/plan/migration:field_changes",
        "//experiments/plan/migration:format_version",
        "//experiments/sweep:sweep_cc_proto",
        "//third_party/protobuf",
    ],
)
