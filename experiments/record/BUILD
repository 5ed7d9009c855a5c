load("//core:library.bzl", "starling_library", "starling_test")
load("//experiments/record:plugins.bzl", "METRIC_SINK_PLUGINS")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(name = "metrics", srcs = [], visibility = ["//visibility:public"])

# Tests of whatever metric sinks are linked into the same binary.
starling_library(
    name = "metric_sink_conformance",
    testonly = True,
    hdrs = [],
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [
        ":metrics",
        "//core:registry",
        "//core/files:file_io",
        "//core/files:test_files",
        "//third_party/glog",
        "//third_party/gtest",
    ],
)

starling_test(
    name = "plugins_test",
    deps = METRIC_SINK_PLUGINS + [
        ":metric_sink_conformance",
        ":metrics",
        "//core:registry",
    ],
)

starling_library(
    name = "run_directory",
    visibility = ["//:__subpackages__"],
    deps = ["//core:status", "//core/files:file_io", "//core/files:names", "//third_party/glog"],
)

starling_test(name = "run_directory_test", deps = [":run_directory", "//core/files:test_files"])

starling_library(
    name = "fingerprint_fields",
    deps = ["//core/files:json", "//experiments/plan/identity:fingerprints"],
)

starling_library(
    name = "kept_python",
    deps = [
        ":module_record",
        ":run_directory",
        "//core:status",
        "//core/config:paths",
        "//core/files:file_io",
        "//core/files:python_sources",
        "//core/python:loaded_modules",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/identity:file_fingerprint",
        "//experiments/plan/identity:fingerprints",
    ],
)

starling_test(
    name = "kept_python_test",
    deps = [
        ":kept_python",
        ":run_directory",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:test_files",
        "//experiments/plan/identity:file_fingerprint",
        "//topology/from_file",
    ],
)

starling_library(name = "record_files", deps = ["//core:status", "//core/files:file_io"])

starling_library(
    name = "reported_step",
    deps = [":digest_trail", ":logged_values", "//comm:communicator"],
)

starling_library(
    name = "trace_file",
    visibility = ["//:__subpackages__"],
    deps = ["//core/files:file_io"],
)

starling_test(
    name = "trace_file_test",
    deps = [":trace_file", "//core:status", "//core/files:file_io", "//core/files:json"],
)

starling_library(
    name = "json_lines",
    deps = ["//core:status", "//core/files:file_io", "//core/files:json"],
)

starling_library(
    name = "era_log",
    deps = [":json_lines", "//core:status", "//core/files:file_io", "//core/files:json"],
)

starling_test(
    name = "era_log_test",
    deps = [":era_log", "//core:status", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(
    name = "digest_trail",
    deps = [
        ":json_lines",
        ":metrics",
        "//core:state",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
    ],
)

starling_test(
    name = "digest_trail_test",
    deps = [":digest_trail", "//core:status", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(
    name = "lap_log",
    deps = [
        ":json_lines",
        ":metrics",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//experiments/plan/pace:position",
    ],
)

starling_test(
    name = "lap_log_test",
    deps = [":lap_log", "//core:status", "//core/files:file_io", "//core/files:test_files"],
)

starling_library(name = "run_result", srcs = [], deps = [":run_directory", "//comm:communicator"])

starling_library(
    name = "target",
    deps = [":run_result", "//experiments/plan:experiment_cc_proto"],
)

starling_test(name = "target_test", deps = [":target"])

starling_library(
    name = "summary",
    deps = [
        ":metric_names",
        ":own_models",
        ":run_result",
        ":target",
        "//core/files:json",
        "//data/parts:joined",
        "//data/parts:record",
        "//experiments/plan",
    ],
)

starling_test(
    name = "summary_test",
    deps = [
        ":summary",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:test_files",
    ],
)

starling_library(
    name = "run_record",
    deps = [
        ":json_lines",
        ":metric_names",
        ":metrics",
        ":own_models",
        "//core:status",
        "//core/files:file_io",
        "//core/files:json",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:upgrade",
    ],
)

starling_test(
    name = "run_record_test",
    deps = [":run_record", ":test_runs", "//core/files:test_files"],
)

starling_library(
    name = "test_runs",
    testonly = True,
    srcs = [],
    deps = ["//core:status", "//core/files:file_io"],
)

starling_library(name = "metric_names", deps = ["//experiments/plan:experiment_cc_proto"])

starling_test(name = "metric_names_test", deps = [":metric_names"])

starling_library(name = "own_models", deps = [":metric_names", ":metrics"])

starling_library(name = "logged_values", srcs = [])

starling_library(
    name = "module_record",
    deps = [
        "//core/config:paths",
        "//core/files:file_io",
        "//core/files:json",
        "//core/python:loaded_modules",
        "//experiments/plan:experiment_cc_proto",
    ],
)
