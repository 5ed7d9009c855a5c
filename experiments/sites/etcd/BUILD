# The sites' etcd: its members, their certificates, and its clients.
load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(
    name = "certificates",
    deps = [
        "//core:status",
        "//third_party/openssl",
    ],
)

starling_library(
    name = "https",
    deps = [
        "//core:status",
        "//core/files:file_io",
        "//experiments/sites:site",
        "//third_party/curl",
        "//third_party/openssl",
    ],
)

starling_test(
    name = "https_test",
    deps = [
        ":certificates",
        ":etcd_client",
        ":https",
        "//core/files:file_io",
        "//core/files:test_files",
        "//experiments/sites:site",
        "//third_party/openssl",
    ],
)

starling_library(
    name = "etcd_client",
    deps = [
        ":https",
        "//core:status",
        "//core/files:json",
        "//experiments/sites:site",
    ],
)

starling_library(
    name = "etcd_member",
    deps = [
        ":etcd_client",
        ":founding",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//experiments/sites:repeater",
        "//experiments/sites:site",
    ],
)

starling_library(
    name = "etcd_program",
    deps = ["//core:subprocess"],
)

starling_test(
    name = "etcd_program_test",
    deps = [":etcd_program"],
)

starling_library(
    name = "founding",
    deps = [
        "//comm/processes:network",
        "//comm/processes:sockets",
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//experiments/record:era_log",
        "//experiments/sites:site",
        "//third_party/zeromq",
    ],
)

starling_library(
    name = "presence",
    deps = [
        ":etcd_client",
        "//core:status",
        "//core/files:json",
        "//experiments/sites:repeater",
        "//experiments/sites:site",
    ],
)

starling_test(
    name = "presence_test",
    deps = [":presence"],
)

starling_library(
    name = "member_process",
    deps = [
        ":certificates",
        ":etcd_client",
        ":etcd_member",
        ":etcd_program",
        ":presence",
        "//core:status",
        "//core:subprocess",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//experiments/sites:site",
    ],
)

starling_library(
    name = "once_etcd",
    deps = [
        ":etcd_client",
        ":founding",
        "//comm/live:write_once_store",
        "//core:status",
        "//core/files:json",
        "//experiments/sites:repeater",
        "//experiments/sites:site",
    ],
)

starling_test(
    name = "etcd_member_test",
    size = "medium",
    deps = [
        ":etcd_client",
        ":etcd_member",
        ":founding",
        "//core/files:test_files",
        "//experiments/sites:site_folders",
    ],
)
