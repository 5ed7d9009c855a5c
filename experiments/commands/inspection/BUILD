load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//visibility:public"])

starling_library(
    name = "describe_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        "//cluster",
        "//cluster:library_texts",
        "//core:plugin_table",
        "//core:registry",
        "//core:status",
        "//core/config:fields",
        "//core/config:nearest",
        "//core/config:resolve",
        "//core/config:text",
        "//data:dataset",
        "//data:graph_parts",
        "//data:partition",
        "//experiments/commands",
        "//experiments/output:columns",
        "//experiments/plan:check_experiment",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/batches",
        "//experiments/plan/compatibility:compatibility_text",
        "//experiments/recipes",
        "//experiments/sweep:sweep_cc_proto",
        "//optim:algorithm",
        "//optim:disagreement",
        "//topology/analysis:describe",
    ],
)

starling_library(
    name = "doctor_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":gpu_report",
        ":site_doctor",
        "//core:cpu_level",
        "//core:installed",
        "//core:part_loader",
        "//core:plugin_table",
        "//core:status",
        "//core/files:file_io",
        "//core/ops:cpu",
        "//core/python:find_python",
        "//data:data_directory",
        "//experiments/commands",
        "//experiments/launch",
        "//experiments/launch:options",
        "//experiments/output:columns",
        "//experiments/record/origin:build_stamp",
        "//experiments/record/origin:host",
        "//models:versions",
    ],
)

starling_library(
    name = "site_doctor",
    visibility = ["//visibility:private"],
    deps = [
        ":store_doctor",
        "//cluster:cluster_cc_proto",
        "//comm/processes:connection_watch",
        "//comm/processes:knock",
        "//comm/processes:link_probe",
        "//comm/processes:names",
        "//comm/relay:tunnel",
        "//core:status",
        "//core/config:text",
        "//core/files:checksum",
        "//core/files:file_io",
        "//experiments/output:columns",
        "//experiments/sites:site",
    ],
)

starling_library(
    name = "store_doctor",
    visibility = ["//visibility:private"],
    deps = [
        "//comm/live:relay_store",
        "//comm/live:write_once_store",
        "//core:status",
        "//core/files:file_lock",
        "//experiments/launch",
        "//experiments/sites:once_stores",
        "//experiments/sites:site",
        "//experiments/sites/etcd:certificates",
        "//experiments/sites/etcd:etcd_client",
        "//experiments/sites/etcd:member_process",
    ],
)

starling_library(
    name = "gpu_report",
    visibility = ["//visibility:private"],
    linkopts = ["-ldl"],
    deps = ["//core:installed", "//core/device", "//models:versions"],
)

starling_test(name = "gpu_report_test", deps = [":gpu_report"])
