load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "fused_optimizer",
    visibility = ["//visibility:public"],
    deps = [
        "//core:buffer",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/device:arena",
        "//core/device:extensions",
        "//core/ops",
        "//core/ops:fused_pass",
        "//optim:optimizer",
        "//third_party/glog",
    ],
)

starling_test(
    name = "fused_optimizer_test",
    deps = [":fused_optimizer", "//core:buffer", "//core:layout", "//core:state", "//core:status"],
)

starling_library(
    name = "adam_rule",
    hdrs = ["adam_rule-inl.h", "adam_rule.h"],
    visibility = ["//visibility:public"],
    deps = ["//core/ops:fused_pass"],
)

starling_test(name = "adam_rule_test", deps = [":adam_rule"])
