load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "turns",
    deps = [
        "//cluster:exchange_plan",
        "//comm:communicator",
        "//comm:compressor",
        "//core:clock",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:mixing_plan",
        "//optim:algorithm",
        "//optim:optimizer",
        "//optim:param_groups",
        "//optim:personalized",
    ],
)

starling_library(
    name = "predict",
    deps = [
        ":turns",
        "//cluster",
        "//cluster:exchange_plan",
        "//cluster:runtime_model",
        "//comm:compressor",
        "//core:buffer",
        "//core:layout",
        "//core:plugin_table",
        "//core:registry",
        "//core:status",
        "//core/config:resolve",
        "//core/python:part_names",
        "//experiments/plan",
        "//experiments/plan:check_experiment",
        "//experiments/plan:experiment_cc_proto",
        "//optim:algorithm",
        "//optim:quantized_average",
        "//third_party/protobuf",
        "//topology",
        "//topology/analysis",
    ],
)

starling_test(
    name = "predict_test",
    size = "medium",
    deps = ALGORITHM_PLUGINS + TOPOLOGY_PLUGINS + [
        ":predict",
        "//core:registry",
        "//core/config:resolve",
        "//experiments/plan",
        "//experiments/plan:check_experiment",
        "//optim/testing:algorithm_testing",
        "//topology/analysis",
    ],
)

starling_library(
    name = "step_prediction",
    deps = [
        ":predict",
        ":turns",
        "//cluster",
        "//cluster:runtime_model",
        "//cluster:simulation_facts",
        "//core:layout",
        "//core:status",
        "//core/files:json",
        "//experiments/plan",
        "//experiments/plan:simulated_parts",
        "//experiments/plan/pipeline:stages",
        "//experiments/prediction/placements:pipeline_prediction",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "simulated_time",
    deps = [
        ":predict",
        ":step_prediction",
        "//cluster",
        "//cluster:simulation_facts",
        "//core:status",
        "//experiments/output:line_chart",
        "//experiments/plan",
        "//experiments/record:run_record",
    ],
)

starling_proto(name = "made_up", testonly = True, deps = ["//core/config:options_proto"])

starling_test(
    name = "declared_facts_test",
    deps = [
        ":made_up_cc_proto",
        ":predict",
        ":step_prediction",
        "//cluster",
        "//cluster:simulation_facts",
        "//comm:backend",
        "//core:registry",
        "//core:status",
        "//core/config:resolve",
        "//experiments/plan",
        "//optim:algorithm_base",
        "//third_party/protobuf",
        "//topology/ring",
    ],
)

starling_library(
    name = "predict_text",
    deps = [":predict", "//core/files:json", "//experiments/output:columns"],
)

starling_test(name = "predict_text_test", deps = [":predict_text", "//core/files:json"])

starling_library(name = "checked_range", deps = ["//cluster", "//cluster:cluster_cc_proto"])

starling_test(
    name = "checked_range_test",
    deps = [":checked_range", "//cluster", "//core:status", "//core/config:text"],
)

starling_library(
    name = "advise",
    deps = [
        ":predict",
        "//cluster",
        "//core:status",
        "//core/files:json",
        "//experiments/output:columns",
        "//experiments/plan",
        "//experiments/plan:check_experiment",
        "//experiments/training/rehearsal:agreement",
        "//optim:disagreement",
        "//third_party/glog",
        "//topology/analysis",
        "//topology/analysis:traffic",
    ],
)

starling_test(
    name = "advise_test",
    deps = ALGORITHM_PLUGINS + TOPOLOGY_PLUGINS + [
        ":advise",
        "//cluster",
        "//core:status",
        "//core/config:resolve",
        "//core/files:json",
        "//optim/testing:algorithm_testing",
        "//third_party/nlohmann_json",
    ],
)

starling_library(
    name = "method_advice",
    deps = [
        ":predict",
        "//cluster",
        "//core:layout",
        "//core:registry",
        "//core:status",
        "//core/config:resolve",
        "//core/config:text",
        "//core/files:json",
        "//experiments/output:columns",
        "//experiments/recipes",
    ],
)

starling_test(
    name = "method_advice_test",
    deps = ALGORITHM_PLUGINS + TOPOLOGY_PLUGINS + [
        ":method_advice",
        "//cluster",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
    ],
)

# Like auto's chooser, these stay out of unity batches and of the shared test program.
starling_library(
    name = "auto_advice",
    batched = False,
    deps = [
        "//cluster",
        "//cluster:cluster_cc_proto",
        "//cluster:compute_times",
        "//cluster:exchange_costs",
        "//cluster:method_choice",
        "//cluster:step_speedup",
        "//comm:compressor",
        "//core:buffer",
        "//core:layout",
        "//core:plugin_table",
        "//core:registry",
        "//core:status",
        "//core/config:resolve",
        "//core/config:text_builder",
        "//core/config:text_tree",
        "//core/files:json",
        "//experiments/output:columns",
        "//experiments/recipes",
        "//optim:algorithm",
    ],
)

starling_test(
    name = "auto_advice_test",
    more_plugins = True,
    tags = ["own_program"],
    deps = [
        ":auto_advice",
        "//cluster",
        "//cluster:method_choice",
        "//comm/compressors/sign",
        "//core:status",
        "//core/config:text",
        "//core/files:json",
        "//optim/algorithms/diloco",
    ],
)

starling_library(
    name = "crossover_map",
    srcs = ["crossover_map.cc", "crossover_map_output.cc"],
    deps = [
        ":predict",
        "//core:status",
        "//core/config:nearest",
        "//core/files:json",
        "//experiments/output:columns",
        "//experiments/output:svg",
    ],
)

starling_test(
    name = "crossover_map_test",
    deps = [
        ":crossover_map",
        "//core/config:resolve",
        "//optim/algorithms/gossip",
        "//topology/alternating_exp_ring",
        "//topology/one_peer_exp",
    ],
)
