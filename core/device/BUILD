load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

exports_files(["device.cc"], visibility = ["//python/native:__pkg__"])

starling_library(
    name = "device",
    visibility = ["//visibility:public"],
    deps = ["//core:buffer", "//core:installed", "//core:status", "//third_party/glog"],
)

starling_library(
    name = "arena",
    visibility = ["//visibility:public"],
    deps = [":device", "//core:buffer", "//core:status", "//third_party/glog"],
)

starling_test(
    name = "arena_test",
    deps = [":arena", ":device", ":pretend_device", "//core:buffer", "//core/ops"],
)

starling_library(
    name = "deferred_number",
    deps = [
        ":arena",
        ":device",
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//third_party/glog",
    ],
)

starling_test(
    name = "deferred_number_test",
    deps = [
        ":arena",
        ":deferred_number",
        ":device",
        ":pretend_device",
        "//core:buffer",
        "//core:status",
        "//core/ops",
    ],
)

starling_library(
    name = "host_state",
    deps = [":device", "//core:buffer", "//core:state", "//core:status", "//core/ops"],
)

starling_test(
    name = "host_state_test",
    deps = [
        ":arena",
        ":device",
        ":host_state",
        ":pretend_device",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//core/ops",
    ],
)

starling_library(name = "extensions", srcs = [], deps = [":device", "//core:buffer"])

starling_library(
    name = "host_detour",
    deps = [":arena", ":device", "//core:buffer", "//core:status", "//core/ops"],
)

starling_test(
    name = "host_detour_test",
    deps = [
        ":arena",
        ":device",
        ":host_detour",
        ":pretend_device",
        "//core:buffer",
        "//core:status",
        "//core/ops",
    ],
)

starling_library(
    name = "pretend_device",
    testonly = True,
    visibility = ["//visibility:public"],
    alwayslink = True,
    deps = [
        ":device",
        "//core:buffer",
        "//core/ops",
        "//core/ops:fused_pass",
        "//core/ops:random_mask",
        "//third_party/glog",
    ],
)

# What kernels do with elements, for host and device.
starling_library(
    name = "elements",
    srcs = [],
    deps = ["//core/ops:number", "//core/random:philox"],
)

starling_test(
    name = "elements_test",
    deps = [":elements", "//core:buffer", "//core/ops", "//core/ops:random_mask", "//core/random"],
)

starling_library(name = "host_device", srcs = [])
