load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//tests:__subpackages__",
])

starling_proto(name = "site")

# starling_proto adds suffixes to its name.
# buildifier: disable=duplicated-name
starling_library(
    name = "site",
    visibility = [
        "//experiments:__subpackages__",
        "//python:__subpackages__",
        "//tests:__subpackages__",
    ],
    deps = [
        ":site_cc_proto",
        "//comm/processes:network",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
    ],
)

starling_library(
    name = "site_folders",
    deps = [
        ":site",
        "//comm/processes:names",
        "//core:status",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//experiments/sites/etcd:certificates",
        "//experiments/sites/etcd:etcd_member",
    ],
)

starling_library(
    name = "repeater",
    srcs = [],
)

starling_library(
    name = "member_starter",
    deps = [
        ":repeater",
        ":site",
        "//core:status",
        "//core:subprocess",
        "//core/files:file_io",
        "//core/files:file_lock",
        "//experiments/sites/etcd:member_process",
    ],
)

starling_library(
    name = "store_access",
    deps = [
        ":site",
        "//comm/live:embedded_store",
        "//comm/live:write_once_store",
        "//comm/relay:tunnel",
        "//core:status",
    ],
)

starling_library(
    name = "embedded_process",
    deps = [
        ":site",
        ":store_access",
        "//core:status",
        "//core/files:file_lock",
    ],
)

starling_library(
    name = "once_stores",
    visibility = [
        "//experiments:__subpackages__",
        "//python:__subpackages__",
        "//tests:__subpackages__",
    ],
    deps = [
        ":member_starter",
        ":site",
        ":store_access",
        "//comm/live:directory_store",
        "//comm/live:relay_store",
        "//comm/live:write_once_store",
        "//core:status",
        "//experiments/sites/etcd:once_etcd",
        "//experiments/sites/etcd:presence",
        "//third_party/openssl",
    ],
)

starling_test(
    name = "once_stores_test",
    size = "medium",
    deps = [
        ":once_stores",
        ":site_folders",
        "//comm/live:store_testing",
        "//core:subprocess",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:test_files",
        "//experiments/sites/etcd:etcd_client",
        "//experiments/sites/etcd:etcd_program",
    ],
)

starling_test(
    name = "site_folders_test",
    deps = [
        ":site",
        ":site_folders",
        "//core/files:file_io",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "status_report",
    deps = [
        ":site",
        "//comm/live:change_text",
        "//comm/live:observer",
        "//comm/live:rules",
        "//core/files:json",
    ],
)
