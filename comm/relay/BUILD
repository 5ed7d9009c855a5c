# Connections between sites that accept none, through OpenSSH and a machine that all can log in to.
load("//core:library.bzl", "starling_library", "starling_proto")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "ssh_login",
    deps = [
        "//core:status",
        "//core:subprocess",
        "//core/files:file_io",
    ],
)

starling_library(
    name = "tunnel",
    deps = [
        ":ssh_login",
        "//core:status",
        "//third_party/openssl",
    ],
)

starling_library(
    name = "failure_detector",
    deps = [":tunnel"],
)

starling_library(
    name = "remote_log",
    deps = [
        ":ssh_login",
        "//comm/processes:names",
        "//core:status",
    ],
)

starling_proto(name = "record")

starling_library(
    name = "record_cipher",
    deps = [
        ":record_cc_proto",
        "//third_party/glog",
        "//third_party/sodium",
    ],
)
