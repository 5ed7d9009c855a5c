load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_proto(name = "site")

starling_library(
    name = "site",
    visibility = ["//experiments:__subpackages__", "//python:__subpackages__", "//tests:__subpackages__"],
    deps = [
        ":site_cc_proto",
        "//comm/processes:network",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
    ],
)

starling_library(name = "certificates", deps = ["//core:status", "//third_party/openssl"])

starling_library(
    name = "site_folders",
    deps = [
        ":certificates",
        ":etcd_member",
        ":site",
        "//comm/processes:names",
        "//core:status",
        "//core/files:file_io",
        "//core/files:file_lock",
    ],
)

starling_library(
    name = "https",
    deps = [
        ":site",
        "//core:status",
        "//core/files:file_io",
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
        ":site",
        "//core/files:file_io",
        "//core/files:test_files",
        "//third_party/openssl",
    ],
)

starling_library(
    name = "etcd_client",
    deps = [":https", ":site", "//core:status", "//core/files:json"],
)

starling_library(
    name = "etcd_member",
    deps = [
        ":etcd_client",
        ":founding",
        ":repeater",
        ":site",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
    ],
)

starling_library(name = "etcd_program", deps = ["//core:subprocess"])

starling_test(name = "etcd_program_test", deps = [":etcd_program"])

starling_library(
    name = "founding",
    deps = [
        ":site",
        "//comm/processes:network",
        "//comm/processes:sockets",
        "//core:status",
        "//core/files:checksum",
        "//core/files:file_io",
        "//experiments/record:era_log",
        "//third_party/zeromq",
    ],
)

starling_library(name = "repeater", srcs = [])

starling_library(
    name = "presence",
    deps = [":etcd_client", ":repeater", ":site", "//core:status", "//core/files:json"],
)

starling_test(name = "presence_test", deps = [":presence"])

starling_library(
    name = "member_process",
    deps = [
        ":certificates",
        ":etcd_client",
        ":etcd_member",
        ":etcd_program",
        ":presence",
        ":site",
        "//core:status",
        "//core:subprocess",
        "//core/files:file_io",
        "//core/files:file_lock",
    ],
)

starling_library(
    name = "member_starter",
    deps = [
        ":member_process",
        ":repeater",
        ":site",
        "//core:status",
        "//core:subprocess",
        "//core/files:file_io",
        "//core/files:file_lock",
    ],
)

starling_library(
    name = "embedded_process",
    deps = [":site", "//comm/live:embedded_store", "//core:status", "//core/files:file_lock"],
)

starling_library(
    name = "once_etcd",
    deps = [
        ":etcd_client",
        ":founding",
        ":repeater",
        ":site",
        "//comm/live:once_store",
        "//core:status",
        "//core/files:json",
    ],
)

starling_library(
    name = "once_stores",
    visibility = ["//experiments:__subpackages__", "//python:__subpackages__", "//tests:__subpackages__"],
    deps = [
        ":member_starter",
        ":once_etcd",
        ":presence",
        ":site",
        "//comm/live:embedded_store",
        "//comm/live:once_directory",
        "//comm/live:once_store",
        "//core:status",
        "//third_party/openssl",
    ],
)

starling_test(
    name = "once_stores_test",
    size = "medium",
    deps = [
        ":etcd_client",
        ":etcd_program",
        ":once_stores",
        ":site_folders",
        "//comm/live:store_testing",
        "//core:subprocess",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:test_files",
    ],
)

starling_test(
    name = "site_folders_test",
    deps = [":site", ":site_folders", "//core/files:file_io", "//core/files:test_files"],
)

starling_test(
    name = "etcd_member_test",
    size = "medium",
    deps = [
        ":etcd_client",
        ":etcd_member",
        ":founding",
        ":site_folders",
        "//core/files:test_files",
    ],
)
