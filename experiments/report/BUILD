load("//core:library.bzl", "embedded_texts", "starling_library", "starling_test")

package(default_visibility = [
    "//experiments:__subpackages__",
    "//python:__subpackages__",
    "//tests:__subpackages__",
])

starling_library(name = "report_input", srcs = [], deps = ["//experiments/output:equivalents"])

starling_library(
    name = "analysis",
    deps = [
        ":report_input",
        "//core:status",
        "//experiments/output:equivalents",
        "//experiments/output:short_values",
        "//experiments/output:statistics",
        "//experiments/output:task_grid",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/record:run_record",
        "//experiments/record:target",
    ],
)

starling_test(
    name = "analysis_test",
    deps = [
        ":analysis",
        "//core/files:file_io",
        "//core/files:test_files",
        "//experiments/output:statistics",
        "//experiments/record:test_runs",
    ],
)

starling_library(
    name = "figures",
    deps = [
        ":analysis",
        ":curve_figures",
        ":named_text",
        ":paper_tables",
        ":report_input",
        ":tuning_figures",
        "//experiments/output:combination_label",
        "//experiments/output:csv",
        "//experiments/output:line_chart",
        "//experiments/output:svg",
        "//experiments/output:tex",
        "//experiments/record:metric_names",
    ],
)

starling_library(
    name = "report",
    deps = [
        ":analysis",
        ":figures",
        ":report_input",
        "//core:status",
        "//core/files:file_io",
        "//experiments/report/page",
    ],
)

starling_test(
    name = "report_test",
    deps = [
        ":analysis",
        ":figures",
        ":report",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:test_files",
        "//experiments/record:test_runs",
        "//experiments/report/page",
        "//experiments/report/page:network",
        "//topology/ring",
    ],
)

starling_library(
    name = "run_input",
    deps = [
        ":report_input",
        "//core:status",
        "//core/files:file_io",
        "//experiments/record:metric_names",
        "//experiments/record:run_directory",
        "//experiments/record:run_record",
    ],
)

starling_test(
    name = "run_input_test",
    deps = [":report", ":run_input", "//core/files:test_files", "//experiments/record:test_runs"],
)

starling_library(
    name = "sweep_input",
    deps = [
        ":report_input",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//experiments/output:csv",
        "//experiments/output:equivalents",
        "//experiments/plan/migration:format",
    ],
)

starling_test(
    name = "sweep_input_test",
    deps = [":report", ":sweep_input", "//core/files:test_files", "//experiments/record:test_runs"],
)

embedded_texts(
    name = "drawing_script",
    srcs = ["//python:starling/_experiments/_drawing.py"],
    below = "python/starling/_experiments",
    function = "DrawingScript",
    header = "experiments/report/pdf_figures.h",
)

starling_library(
    name = "pdf_figures",
    srcs = ["drawing_script.cc", "pdf_figures.cc"],
    deps = ["//core:installed", "//core:subprocess"],
)

starling_library(
    name = "curve_figures",
    deps = [
        ":analysis",
        ":named_text",
        "//experiments/output:line_chart",
        "//experiments/record:metric_names",
    ],
)

starling_test(
    name = "figures_test",
    deps = [":figures", "//core/files:test_files", "//experiments/record:test_runs"],
)

starling_library(name = "named_text", srcs = [])

starling_library(
    name = "paper_tables",
    deps = [
        ":analysis",
        ":named_text",
        ":report_input",
        "//experiments/output:csv",
        "//experiments/output:line_chart",
        "//experiments/output:tex",
        "//experiments/record:metric_names",
        "//experiments/record:target",
    ],
)

starling_library(
    name = "tuning_figures",
    deps = [
        ":analysis",
        ":curve_figures",
        ":named_text",
        ":report_input",
        "//experiments/output:combination_label",
        "//experiments/output:equivalents",
        "//experiments/output:line_chart",
        "//experiments/record:metric_names",
    ],
)
