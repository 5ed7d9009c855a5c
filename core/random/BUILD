load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "philox",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = ["//core/device:host_device"],
)

starling_library(
    name = "random",
    visibility = ["//visibility:public"],
    deps = [":philox", "//third_party/glog"],
)

starling_test(name = "random_test", deps = [":random"])

starling_library(
    name = "random_words",
    batched = False,  # Highway includes it once for each kind of vector unit.
    deps = [":philox", "//third_party/hwy"],
)

starling_test(name = "random_words_test", deps = [":random", ":random_words", "//core/ops:testing"])

starling_library(
    name = "normal_values",
    batched = False,  # Highway includes it once for each kind of vector unit.
    deps = [":random_words", "//third_party/hwy"],
)

starling_test(name = "normal_values_test", deps = [":normal_values", ":random", "//core/ops:testing"])
