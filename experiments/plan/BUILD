load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//python:__subpackages__", "//tests:__subpackages__"])

starling_proto(
    name = "experiment",
    visibility = ["//visibility:public"],
    deps = [
        "//comm:faults_proto",
        "//core/config:options_proto",
        "//core/config:path_proto",
        "//core/config:plugin_ref_proto",
    ],
)

starling_library(
    name = "simulated_parts",
    deps = [
        ":timed_model",
        "//cluster",
        "//cluster:cluster_cc_proto",
        "//comm:communicator",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//models:model",
        "//optim:optimizer",
    ],
)

starling_library(
    name = "bucket_size",
    deps = [":experiment_cc_proto", "//core:buffer", "//core:layout"],
)

starling_test(
    name = "bucket_size_test",
    deps = [":bucket_size", ":experiment_cc_proto", "//core:buffer", "//core:layout"],
)

starling_library(
    name = "mixing_steps",
    deps = [":experiment_cc_proto", "//optim:schedule"],
)

starling_test(
    name = "mixing_steps_test",
    deps = [":experiment_cc_proto", ":mixing_steps", "//optim:schedule"],
)

starling_library(
    name = "check_experiment",
    deps = [
        ":check_metrics",
        ":experiment_cc_proto",
        "//comm:backend_facts",
        "//core:registry",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//core/config:problem",
        "//core/python:part_names",
        "//experiments/plan/batches:check_batches",
        "//experiments/plan/compatibility",
        "//experiments/plan/faults",
        "//experiments/plan/faults:conditions",
        "//experiments/plan/pipeline:stages",
        "//optim:algorithm",
        "//topology",
    ],
)

starling_test(
    name = "check_experiment_test",
    deps = [
        ":check_experiment",
        ":experiment_cc_proto",
        "//comm/backends/nccl:facts",
        "//core/config:problem",
        "//optim:algorithm",
    ],
)

starling_library(
    name = "assignments",
    deps = [
        ":experiment_cc_proto",
        "//core:status",
        "//core/config:text",
        "//core/python:part_arguments",
    ],
)

starling_library(
    name = "resolve_experiment",
    deps = [
        ":bucket_size",
        ":check_experiment",
        ":experiment_cc_proto",
        "//core/config:worker_placeholder",
        "//core/python:part_names",
        "//core:plugin_table",
        "//core:status",
        "//core/config:paths",
        "//core/config:problem",
        "//core/config:resolve",
        "//core/files:file_io",
        "//experiments/plan/identity",
    ],
)

starling_library(
    name = "make_plugin",
    srcs = [],
    deps = [
        "//core:registry",
        "//core:status",
        "//core/config:plugin_ref_cc_proto",
        "//core/config:problem",
    ],
)

starling_library(
    name = "mixing_plan",
    deps = [
        ":check_experiment",
        ":experiment_cc_proto",
        ":make_plugin",
        ":mixing_steps",
        "//comm:communicator",
        "//comm:compressor",
        "//core:buffer",
        "//core:layout",
        "//core:status",
        "//core/config:problem",
        "//core/config:text",
        "//experiments/plan/faults",
        "//experiments/plan/faults:conditions",
        "//experiments/plan/pipeline:stages",
        "//optim:algorithm",
        "//optim:condition_options",
        "//optim:engine",
        "//optim:schedule",
        "//optim:stream_control",
        "//optim:worker",
        "//topology",
    ],
)

starling_library(
    name = "evaluation_traffic",
    deps = [
        ":mixing_plan",
        "//core:layout",
        "//experiments/plan/pipeline:stages",
        "//optim:quantized_average",
    ],
)

starling_library(
    name = "inner_optimizer",
    srcs = [],
    deps = [":experiment_cc_proto", "//optim:algorithm", "//optim:overlap_control"],
)

starling_library(
    name = "plan",
    deps = [
        ":bucket_size",
        ":evaluation_traffic",
        ":experiment_cc_proto",
        ":make_plugin",
        ":inner_optimizer",
        ":mixing_plan",
        ":personalization",
        ":shared_norms",
        ":simulated_parts",
        ":timed_model",
        "//cluster",
        "//comm:backend_facts",
        "//comm:communicator",
        "//core:buffer",
        "//core:clock",
        "//core:layout",
        "//core:state",
        "//core:status",
        "//core/config:problem",
        "//data:class_coverage",
        "//data:dataset",
        "//data:first_examples",
        "//data:flip_labels",
        "//data:graph",
        "//data:graph_parts",
        "//data:partition",
        "//data:sampler",
        "//data:token_sampler",
        "//data/parts:joined",
        "//experiments/plan/batches",
        "//experiments/plan/compatibility",
        "//experiments/plan/faults:conditions",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/pace:position",
        "//experiments/plan/pipeline:placing",
        "//experiments/plan/pipeline:stages",
        "//experiments/plan/stacks:stacked_model",
        "//models:fixed_state",
        "//models:model",
        "//models:starting_weights",
        "//optim:algorithm",
        "//optim:bucket_messages",
        "//optim:optimizer",
    ],
)

starling_test(
    name = "plan_test",
    deps = [
        ":plan",
        ":resolve_experiment",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
        "//optim:algorithm_base",
        "//optim/algorithms/allreduce",
        "//optim/algorithms/d2",
        "//optim/algorithms/gossip",
        "//optim/algorithms/qg_dsgdm",
        "//optim/algorithms/sgp",
        "//optim/optimizers/adam",
        "//third_party/protobuf",
        "//topology/exponential",
        "//topology/one_peer_exp",
        "//topology/ring",
    ],
)

starling_test(
    name = "plan_groups_test",
    deps = [
        ":plan",
        ":resolve_experiment",
        "//core:registry",
        "//core:status",
        "//core/config:text",
        "//data:dataset",
        "//data/partitions/natural",
        "//experiments:smallest_run",
        "//optim/algorithms/allreduce",
        "//third_party/protobuf",
    ],
)

starling_test(
    name = "plan_graphs_test",
    deps = [
        ":plan",
        ":plan_text",
        ":resolve_experiment",
        "//core:status",
        "//core/config:text",
        "//data:dataset",
        "//data:sampler",
        "//data/datasets/block_model",
        "//data/partitions/min_cut",
        "//data/partitions/random_nodes",
        "//experiments:smallest_run",
        "//experiments/plan/batches",
        "//optim/algorithms/sgp",
        "//topology/exponential",
    ],
)

starling_library(
    name = "plan_text",
    deps = [
        ":plan",
        "//core/python:part_names",
        "//data:graph_parts",
        "//data:partition",
        "//data/parts:joined",
        "//data/parts:record",
        "//experiments/plan/faults",
        "//experiments/plan/faults:conditions",
    ],
)

starling_test(
    name = "plan_text_test",
    deps = [
        ":plan",
        ":plan_text",
        ":resolve_experiment",
        "//core:status",
        "//core/config:text",
        "//experiments:smallest_run",
        "//optim/algorithms/gossip",
        "//topology/ring",
    ],
)

starling_library(
    name = "timed_model",
    deps = [
        "//comm:colocation",
        "//comm:communicator",
        "//core:clock",
        "//core:status",
        "//experiments/plan/stacks:stacked_model",
        "//models:model",
        "//models:model_wrapper",
    ],
)

starling_library(
    name = "personalization",
    deps = [
        ":experiment_cc_proto",
        "//core:layout",
        "//core:status",
        "//core/config:problem",
        "//data:dataset",
        "//data:own_examples",
        "//data:partition",
        "//data/parts:joined",
        "//experiments/plan/pipeline:stages",
        "//optim:param_groups",
    ],
)

starling_library(name = "check_metrics", deps = [":experiment_cc_proto", "//core/config:problem"])

starling_library(name = "shared_norms", srcs = [], deps = ["//core:state", "//optim:param_groups"])
