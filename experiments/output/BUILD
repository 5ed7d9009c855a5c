load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(name = "statistics", deps = ["//third_party/boost"])

starling_test(name = "statistics_test", deps = [":statistics"])

starling_library(name = "svg", deps = ["//core/files:plain_text"])

starling_library(name = "combination_label", deps = [":short_values"])

starling_test(name = "combination_label_test", deps = [":combination_label"])

starling_library(name = "csv", deps = ["//core/files:table"])

starling_test(name = "csv_test", deps = [":csv"])

starling_library(name = "columns")

starling_test(name = "columns_test", deps = [":columns"])

starling_library(name = "line_chart", deps = [":csv", ":svg"])

starling_test(name = "line_chart_test", deps = [":line_chart"])

starling_library(name = "result_table")

starling_test(name = "result_table_test", deps = [":result_table"])

# Draws what the pages of the league and of the papers show.
py_library(
    name = "figure",
    srcs = ["figure.py"],
    visibility = ["//tests:__subpackages__", "//tools:__subpackages__"],
)

py_test(
    name = "figure_test",
    size = "small",
    srcs = ["figure_test.py"],
    deps = [":figure"],
)

starling_library(name = "tex")

starling_test(name = "tex_test", deps = [":tex"])

starling_library(name = "loose_text")

starling_library(name = "short_values", deps = [":loose_text"])

starling_test(name = "short_values_test", deps = [":short_values"])

starling_library(name = "task_fields", srcs = [])

starling_library(name = "task_grid", deps = [":combination_label", ":loose_text", ":task_fields"])

starling_test(name = "task_grid_test", deps = [":task_grid"])

starling_library(
    name = "equivalents",
    deps = [
        ":csv",
        ":task_fields",
        ":task_grid",
        "//core:status",
    ],
)
