# Connections between sites that accept none, through OpenSSH and a machine that all can log in to.
load("//core:library.bzl", "starling_library")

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

# Former labels of renamed libraries.
[alias(
    name = old,
    actual = new,
) for old, new in {
    "loss_inquiry": ":failure_detector",
}.items()]
