load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "limits")

starling_test(name = "limits_test", deps = [":limits"])

starling_library(name = "fit", deps = [":limits"])

starling_library(name = "exhaustion", deps = [":limits", "//core:events"])

starling_test(
    name = "exhaustion_test",
    linkopts = ["-ldl"],
    deps = [":exhaustion", "//core:buffer"],
)
