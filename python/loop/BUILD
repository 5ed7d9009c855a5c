# The C++ half of starling.Optimizer. Its tests go through Python.
load("//core:library.bzl", "starling_library")
load("//python:testing.bzl", "package_test")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")

package(default_visibility = ["//python:__subpackages__"])

starling_library(
    name = "flat_fields",
    deps = ["//third_party/protobuf"],
)

starling_library(
    name = "optimizer_choice",
    deps = [
        "//core:plugin_table",
        "//core:status",
        "//core/config:resolve",
        "//core/config:text",
        "//experiments/plan:check_experiment",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/identity",
        "//optim:algorithm",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "method",
    deps = [
        ":flat_fields",
        ":optimizer_choice",
        "//comm:backend_facts",
        "//core:buffer",
        "//core:registry",
        "//core:status",
        "//core/config:problem",
        "//core/config:resolve",
        "//core/config:text",
        "//core/config:text_builder",
        "//core/config:text_tree",
        "//core/files:file_io",
        "//experiments/plan:assignments",
        "//experiments/plan:check_experiment",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan:resolve_experiment",
        "//experiments/plan/identity",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:removed_fields",
        "//experiments/plan/migration:upgrade",
        "//experiments/recipes",
        "//topology",
    ],
)

starling_library(
    name = "loop_plan",
    deps = [
        ":method",
        ":torch_device",
        "//comm:compressor_kernels",
        "//core:layout",
        "//core:status",
        "//experiments/plan:bucket_size",
        "//experiments/plan:inner_optimizer",
        "//experiments/plan:make_plugin",
        "//experiments/plan:mixing_plan",
        "//experiments/plan/compatibility",
        "//experiments/training/rehearsal:verify_mixing",
        "//optim:stream_control",
        "//topology/analysis",
    ],
)

starling_library(
    name = "loop_optimizer",
    deps = [
        ":loop_plan",
        "//core:buffer",
        "//core:status",
        "//core/ops",
        "//optim:optimizer",
    ],
)

starling_library(
    name = "torch_communicator",
    deps = [
        ":loop_plan",
        "//comm:communicator",
        "//comm:gather_packer",
        "//core:buffer",
        "//core:clock",
        "//core:status",
        "//core/ops",
    ],
)

starling_library(
    name = "splitting_communicator",
    deps = [
        "//comm:communicator",
        "//comm/live:members",
        "//core:status",
    ],
)

starling_library(
    name = "site_members",
    deps = [
        ":loop_plan",
        "//comm/live:live_members",
        "//comm/live:tcp_links",
        "//core:status",
        "//core/memory:exhaustion",
        "//core/memory:thread_room",
        "//experiments/plan:make_plugin",
        "//experiments/sites:once_stores",
        "//experiments/sites:site",
    ],
)

starling_library(
    name = "loop_members",
    deps = [
        ":loop_plan",
        ":torch_communicator",
        "//comm:streams",
        "//comm/live:member_communicator",
        "//comm/live:members",
        "//comm/live:replayed_members",
        "//core:buffer",
        "//core:status",
        "//optim:elastic_worker",
    ],
)

starling_library(
    name = "loop_worker",
    deps = [
        ":loop_members",
        ":loop_optimizer",
        ":loop_plan",
        ":splitting_communicator",
        ":torch_communicator",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//experiments/plan:inner_optimizer",
        "//optim:buffer_weights",
        "//optim:engine",
        "//optim:fragment_schedule",
        "//optim:row_squares",
        "//optim:stream_control",
    ],
)

starling_library(
    name = "torch_device",
    deps = [
        "//comm:block_kernels",
        "//comm:blockwise_compressor",
        "//comm:compressor_kernels",
        "//core:buffer",
        "//core/config:plugin_ref_cc_proto",
        "//core/device",
        "//core/device:extensions",
        "//third_party/protobuf",
    ],
)

starling_library(
    name = "python_calls",
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":torch_communicator",
        ":torch_device",
        "//core:buffer",
        "//core:status",
        "//core/memory:thread_room",
        "//python/engine:bindings",
        "//third_party/pybind11",
    ],
)

starling_library(
    name = "member_bindings",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":loop_members",
        ":loop_worker",
        ":python_calls",
        ":site_members",
        "//core:status",
        "//experiments/sites:site",
        "//python/engine:bindings",
        "//third_party/protobuf",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)

starling_library(
    name = "signal_bindings",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = ["//python/engine:bindings"],
    alwayslink = True,
)

starling_library(
    name = "all_reduce_bindings",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":python_calls",
        ":torch_communicator",
        ":torch_device",
        "//comm:block_layout",
        "//comm:quantized_all_reduce",
        "//comm/compressors:messages",
        "//core:plugin_table",
        "//core:registry",
        "//core:status",
        "//core/random",
        "//python/engine:bindings",
        "//third_party/protobuf",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)

starling_library(
    name = "optimizer_bindings",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":python_calls",
        "//core:layout",
        "//core:registry",
        "//core/config:text",
        "//core/ops",
        "//core/ops:host_threads",
        "//experiments/plan:experiment_cc_proto",
        "//optim/optimizers:fused_optimizer",
        "//python/engine:bindings",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)

# In no batch, so that only what names it is linked again after an edit of the chooser.
starling_library(
    name = "chooser_bindings",
    hdrs = [],
    batched = False,
    target_compatible_with = PYTHON_ONLY,
    deps = [
        "//cluster:auto_controller",
        "//cluster:interval_choice",
        "//cluster:interval_controller",
        "//cluster:method_choice",
        "//cluster:step_speedup",
        "//core:turns",
        "//python/engine:bindings",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)

starling_library(
    name = "bindings",
    hdrs = [],
    target_compatible_with = PYTHON_ONLY,
    deps = [
        ":loop_plan",
        ":loop_worker",
        ":method",
        ":python_calls",
        "//comm:block_layout",
        "//core:status",
        "//core/ops:host_threads",
        "//experiments/recipes",
        "//optim:outliers",
        "//python/engine:bindings",
        "//third_party/pybind11",
    ],
    alwayslink = True,
)

py_library(
    name = "workers",
    testonly = True,
    srcs = ["workers.py"],
    imports = ["."],
    visibility = [
        "//python:__subpackages__",
        "//tests/references:__pkg__",
        "//tests/releases/stored:__pkg__",
    ],
)

package_test(
    name = "optimizer_test",
    size = "medium",
    program = False,
    deps = [":workers"],
)

package_test(
    name = "failure_test",
    size = "medium",
    # Python then aborts if the engine or a call of torch allocates an object without the GIL.
    env = {"PYTHONMALLOC": "debug"},
    program = False,
    deps = [":workers"],
)

package_test(
    name = "profile_test",
    size = "medium",
    deps = [
        ":workers",
        "//tools:quick_start",
    ],
)

package_test(
    name = "copies_test",
    size = "medium",
    deps = [":workers"],
)

package_test(
    name = "kernels_test",
    size = "medium",
    data = ["//python/native:kernels_on_host.so"],
)

package_test(
    name = "recipes_test",
    size = "medium",
    data = [
        "recipes_net.py",
        "//experiments/recipes:files",
    ],
    # The kernels of --cpu=avx2. OpenBLAS takes others on a processor that it does not know.
    env = {
        "ATEN_CPU_CAPABILITY": "avx2",
        "OPENBLAS_CORETYPE": "Haswell",
    },
    deps = [
        ":workers",
        "//tools:quick_start",
    ],
)

package_test(
    name = "example_test",
    size = "medium",
    data = ["//docs:own_loop"],
    program = False,
)

# //python/release_tests runs these on PyPI's torch too.
exports_files(
    [
        "failure_test.py",
        "optimizer_test.py",
    ],
    visibility = ["//python/release_tests:__pkg__"],
)
