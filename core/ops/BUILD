load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(
    name = "cpu",
    visibility = ["//visibility:public"],
    deps = [
        ":vector",  # For its defines: the targets that our kernels are compiled for.
        "//third_party/hwy",
    ],
)

starling_test(name = "cpu_test", deps = [":cpu", "//third_party/hwy"])

starling_library(
    name = "vector",
    srcs = [],
    hdrs = ["convert-inl.h", "vector-inl.h"],
    # Vectors of unknown length cannot be members, so Lanes cannot hold them.
    defines = select({
        "//third_party/hwy:units_are_chosen": [],
        "//conditions:default": ["HWY_DISABLED_TARGETS=(HWY_SVE|HWY_SVE2|HWY_SVE_256|HWY_SVE2_128|HWY_RVV)"],
    }),
    deps = [":number", "//core:buffer", "//third_party/hwy"],
)

starling_library(
    name = "ops",
    batched = False,  # Highway includes it once for each kind of vector unit.
    visibility = ["//visibility:public"],
    deps = [":vector", "//core:buffer", "//core/device", "//third_party/glog", "//third_party/hwy"],
)

starling_test(name = "ops_test", deps = [":ops", ":testing", "//core:buffer", "//core/random"])

starling_test(name = "convert_test", deps = [":ops", ":testing", "//core:buffer", "//core/random"])

starling_library(
    name = "library_product",
    visibility = ["//:__subpackages__"],
    deps = [":matrix_product", "//core:buffer"],
)

starling_library(
    name = "matrix_product",
    batched = False,  # Highway includes it once for each kind of vector unit.
    visibility = ["//visibility:public"],
    deps = [
        ":ops",
        ":vector",
        "//core:buffer",
        "//core/device",
        "//core/device:extensions",
        "//core/device:host_detour",
        "//third_party/glog",
        "//third_party/hwy",
    ],
)

starling_test(
    name = "matrix_product_test",
    deps = [":matrix_product", ":testing", "//core:buffer", "//core/random"],
)

cc_binary(
    name = "matrix_product_benchmark",
    srcs = ["matrix_product_benchmark.cc"],
    tags = ["benchmark", "manual"],
    deps = [":matrix_product", "//core:buffer", "//third_party/absl"],
)

starling_library(
    name = "norm_clip",
    visibility = ["//visibility:public"],
    deps = [
        ":ops",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//third_party/glog",
    ],
)

starling_test(
    name = "norm_clip_test",
    deps = [
        ":norm_clip",
        ":ops",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/device",
        "//core/device:arena",
        "//core/device:pretend_device",
        "//core/random",
    ],
)

starling_library(
    name = "random_mask",
    visibility = ["//visibility:public"],
    deps = ["//core:buffer", "//core/device", "//core/random:random_words", "//third_party/glog"],
)

starling_library(
    name = "fused_pass",
    hdrs = ["fused_pass-inl.h", "fused_pass.h", "rule-inl.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":number",
        ":vector",
        "//core:buffer",
        "//core:layout",
        "//third_party/glog",
        "//third_party/hwy",
    ],
)

starling_test(
    name = "fused_pass_test",
    deps = [
        ":fused_pass",
        ":ops",
        ":testing",
        "//core:buffer",
        "//core/random",
        "//third_party/hwy",
    ],
)

starling_library(
    name = "testing",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = ["//third_party/hwy"],
)

starling_library(name = "number", srcs = [], deps = ["//core:buffer", "//core/device:host_device"])

starling_test(name = "number_test", deps = [":number", ":ops", "//core:buffer", "//core/random"])

starling_library(name = "host_threads")

starling_test(name = "host_threads_test", deps = [":host_threads"])
