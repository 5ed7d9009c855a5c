load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//:__subpackages__"])

starling_library(name = "dataset", visibility = ["//visibility:public"], deps = ["//core:buffer"])

starling_test(name = "dataset_test", deps = [":dataset"])

starling_library(name = "class_coverage", deps = [":dataset"])

starling_test(name = "class_coverage_test", deps = [":class_coverage"])

starling_library(name = "group_splits", deps = [":class_coverage", "//core/random"])

starling_test(name = "group_splits_test", deps = [":group_splits"])

starling_library(name = "similar_names", deps = ["//core/files:plain_text"])

starling_test(name = "similar_names_test", deps = [":similar_names"])

starling_library(name = "group_notes", deps = [":similar_names", "//core/files:plain_text"])

starling_test(name = "group_notes_test", deps = [":group_notes"])

starling_library(name = "first_examples", deps = [":dataset"])

starling_library(
    name = "data_directory",
    visibility = ["//visibility:public"],
    deps = ["//core/files:file_io"],
)

starling_test(name = "data_directory_test", deps = [":data_directory"])

starling_library(
    name = "partition",
    visibility = ["//visibility:public"],
    deps = [":graph", "//core:state", "//third_party/glog"],
)

starling_test(name = "partition_test", deps = [":partition"])

starling_library(
    name = "sampler",
    deps = [":partition", "//core/random", "//third_party/glog"],
)

starling_test(name = "sampler_test", deps = [":sampler"])

starling_library(
    name = "translations",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":dataset"],
)

starling_library(
    name = "graph",
    srcs = [],
    visibility = ["//visibility:public"],
    deps = [":dataset", "//core:buffer"],
)

starling_library(
    name = "graph_parts",
    deps = [":graph", ":partition"],
)

starling_test(
    name = "graph_parts_test",
    deps = [":graph_parts", ":partition", "//data/testing:test_graph"],
)

starling_library(name = "bleu")

starling_test(name = "bleu_test", deps = [":bleu"])

starling_library(
    name = "token_sampler",
    deps = [":partition", ":sampler", "//core/random", "//third_party/glog"],
)

starling_test(name = "token_sampler_test", deps = [":token_sampler", "//core/random"])

starling_library(
    name = "prepared",
    visibility = ["//visibility:public"],
    deps = ["//core:state", "//core:status", "//core/files:file_io", "//core/files:mapped_file"],
)

starling_test(
    name = "prepared_test",
    deps = [":prepared", "//core:status", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(
    name = "token_windows",
    visibility = ["//visibility:public"],
    deps = [
        ":dataset",
        "//core:state",
        "//core:status",
        "//core/files:mapped_file",
        "//core/random",
    ],
)

starling_library(
    name = "cifar_images",
    deps = [
        ":data_directory",
        ":dataset",
        "//core:state",
        "//core:status",
        "//core/files:file_io",
        "//core/random",
    ],
)

starling_library(name = "feature_view", srcs = [], deps = [":dataset", "//core:status"])

starling_library(name = "flip_labels", deps = [":dataset"])

starling_test(name = "flip_labels_test", deps = [":flip_labels"])

starling_library(name = "own_examples", deps = [":dataset", ":partition", "//core/random"])

starling_test(name = "own_examples_test", deps = [":own_examples"])

starling_library(name = "group_numbers")

starling_test(name = "group_numbers_test", deps = [":group_numbers"])
