load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "checksum")

starling_test(name = "checksum_test", deps = [":checksum"])

starling_library(
    name = "safetensors",
    visibility = ["//visibility:public"],
    deps = [
        ":checksum",
        ":file_io",
        ":json",
        ":mapped_file",
        "//core:buffer",
        "//core:status",
        "//third_party/glog",
    ],
)

starling_test(
    name = "safetensors_test",
    deps = [":checksum", ":file_io", ":safetensors", ":test_files", "//core:status"],
)

starling_library(name = "python_sources", deps = [":file_io"])

starling_test(
    name = "python_sources_test",
    deps = [":file_io", ":python_sources", ":test_files", "//core:status"],
)

starling_library(
    name = "safetensors_parts",
    visibility = ["//visibility:public"],
    deps = [":safetensors", "//core:status"],
)

starling_test(name = "safetensors_parts_test", deps = [":safetensors_parts"])

starling_library(
    name = "file_io",
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog"],
)

starling_test(name = "file_io_test", deps = [":file_io", ":test_files", "//third_party/glog"])

starling_library(name = "file_lock", deps = [":file_io"])

starling_library(name = "mapped_file", visibility = ["//visibility:public"], deps = [":file_io"])

starling_test(name = "mapped_file_test", deps = [":mapped_file", ":test_files"])

starling_library(
    name = "test_files",
    testonly = True,
    srcs = [],
    visibility = ["//visibility:public"],
    deps = ["//third_party/glog", "//third_party/gtest"],
)

starling_library(name = "json", deps = ["//third_party/nlohmann_json"])

starling_test(name = "json_test", deps = [":json"])

starling_library(name = "plain_text")

starling_test(name = "plain_text_test", deps = [":plain_text"])

starling_library(name = "names", deps = [":plain_text"])

starling_test(name = "names_test", deps = [":names"])

starling_library(name = "table", deps = [":mapped_file", ":plain_text"])

starling_test(name = "table_test", deps = [":table"])
