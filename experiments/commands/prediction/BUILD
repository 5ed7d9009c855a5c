load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//visibility:public"])

starling_library(
    name = "advise_command",
    hdrs = [],
    alwayslink = True,
    batched = False,  # It links auto's chooser.
    deps = [
        ":predict_input",
        "//core:status",
        "//experiments/commands",
        "//experiments/output:columns",
        "//experiments/prediction:advise",
        "//experiments/prediction:auto_advice",
        "//experiments/prediction:checked_range",
        "//experiments/prediction:method_advice",
        "//experiments/prediction/placements:placement_advice",
    ],
)

starling_library(
    name = "calibrate_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        "//cluster",
        "//cluster:nccl_tests",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/commands",
        "//experiments/launch",
        "//experiments/launch:jobs",
        "//experiments/launch:options",
        "//experiments/prediction/calibration",
        "//experiments/record:record_files",
        "//experiments/record:run_directory",
    ],
)

starling_library(
    name = "compare_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        "//cluster",
        "//cluster:runtime_model",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:json",
        "//core/python:part_names",
        "//experiments/commands",
        "//experiments/launch",
        "//experiments/launch:group_participant",
        "//experiments/launch:jobs",
        "//experiments/launch:options",
        "//experiments/prediction:step_prediction",
        "//experiments/prediction/calibration",
        "//experiments/record:run_directory",
        "//experiments/training/run",
    ],
)

starling_library(
    name = "fit_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":fit_links",
        ":predict_input",
        "//cluster",
        "//cluster:fit",
        "//cluster:link_fit",
        "//cluster:link_measurements",
        "//cluster:step_measurements",
        "//core:status",
        "//core/config:text",
        "//core/files:file_io",
        "//core/files:json",
        "//core/files:names",
        "//experiments/commands",
        "//experiments/record:run_directory",
    ],
)

starling_library(
    name = "predict_command",
    hdrs = [],
    alwayslink = True,
    deps = [
        ":predict_input",
        "//core:status",
        "//core/files:file_io",
        "//experiments/commands",
        "//experiments/prediction:crossover_map",
        "//experiments/prediction:predict",
        "//experiments/prediction:predict_text",
        "//experiments/record:record_files",
        "//experiments/record:run_directory",
    ],
)

starling_library(
    name = "predict_input",
    visibility = ["//visibility:private"],
    deps = [
        "//cluster",
        "//cluster:cluster_cc_proto",
        "//cluster:simulation_facts",
        "//comm:compressor",
        "//core:registry",
        "//core:status",
        "//core/config:fields",
        "//core/config:resolve",
        "//experiments/launch:built_in_config",
        "//experiments/launch:flags",
        "//experiments/launch:jobs",
        "//experiments/launch:options",
        "//experiments/plan",
        "//experiments/plan:bucket_size",
        "//experiments/plan:resolve_experiment",
        "//experiments/prediction:predict",
        "//experiments/prediction:step_prediction",
        "//optim:bucket_messages",
    ],
)

starling_test(
    name = "predict_input_test",
    deps = [
        ":predict_input",
        "//cluster/pipeline/placements/in_order",
        "//core/files:test_files",
        "//experiments:smallest_run",
        "//models/paced",
        "//optim/algorithms/gossip",
        "//topology/ring",
    ],
)

starling_library(
    name = "fit_links",
    deps = [
        "//cluster:cluster_cc_proto",
        "//cluster:link_fit",
        "//cluster:link_measurements",
        "//core:status",
        "//core/files:json",
    ],
)
