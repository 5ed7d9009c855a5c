load("//core:library.bzl", "embedded_texts", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "growing_array", srcs = [])

starling_library(
    name = "gzip_reader",
    deps = ["//core:status", "//core/files:names", "//third_party/zlib"],
)

starling_test(name = "gzip_reader_test", deps = [":gzip_reader", "//core/files:file_io"])

starling_library(name = "idx", deps = [":gzip_reader", "//core:status"])

starling_test(name = "idx_test", deps = [":idx", "//core/random", "//data/testing:idx_testutil"])

starling_library(
    name = "npy",
    deps = [
        ":numbers",
        "//core:status",
        "//core/files:file_io",
        "//core/memory:fit",
        "//third_party/zip",
    ],
)

starling_test(
    name = "npy_test",
    deps = [
        ":npy",
        "//core:buffer",
        "//core/files:test_files",
        "//core/random",
        "//data/testing:idx_testutil",
        "//data/testing:npy_testutil",
    ],
)

starling_library(name = "numbers", deps = ["//core:buffer", "//core/ops", "//third_party/glog"])

starling_test(name = "numbers_test", deps = [":numbers", "//core:buffer"])

embedded_texts(
    name = "spm_tools",
    srcs = ["spm_tools.py"],
    below = "formats",
    function = "SpmToolsInPython",
    header = "data/formats/spm_tools.h",
)

starling_library(name = "spm_tools", visibility = ["//visibility:private"])

starling_library(
    name = "sentencepiece",
    visibility = ["//visibility:public"],
    deps = [":spm_tools", "//core:installed", "//core:status", "//core:subprocess"],
)

starling_test(
    name = "sentencepiece_test",
    deps = [":sentencepiece", "//core:status", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(name = "table_titles", deps = ["//core/files:table"])

starling_library(
    name = "table_columns",
    deps = [
        ":table_titles",
        "//core:buffer",
        "//core:status",
        "//core/files:mapped_file",
        "//core/files:table",
    ],
)

starling_test(name = "table_columns_test", deps = [":table_columns", "//core:buffer"])

starling_library(
    name = "array_store",
    deps = [
        ":gzip_reader",
        ":npy",
        ":numbers",
        ":table_columns",
        "//core:buffer",
        "//core:status",
        "//core/files:mapped_file",
        "//core/files:safetensors",
        "//core/ops",
    ],
)

starling_test(
    name = "array_store_test",
    deps = [":array_store", "//core/files:test_files", "//data/testing:idx_testutil"],
)
