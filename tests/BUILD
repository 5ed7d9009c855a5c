load("//core:library.bzl", "starling_library")
load("//experiments:experiment.bzl", "starling_experiment")
load("//tests:driver.bzl", "TEST_PLUGINS", "driver_proof", "driver_test", "light_driver")
load("//third_party/unity:test_list.bzl", "CC_TESTS")

# The beginnings of the labels that //tests:quick leaves out. The parts of .ci/release run them.
NOT_QUICK = (
    # They need etcd.
    "//experiments/sites/etcd:etcd_member_test",
    "//experiments/sites:once_stores_test",
    # They compute long. //optim/testing:all_algorithms_test has every algorithm.
    "//cluster/pipeline/placements/dtfm:dtfm_test",
    "//cluster:fit_test",
    "//comm/backends/tcp:tcp_test",
    "//comm/live:live_members_test",
    "//data/datasets/python:python_test",
    "//data/testing:all_data_test",
    "//experiments/prediction/placements:placement_advice_test",
    "//experiments/report:report_test",
    "//experiments/training/rehearsal:rehearse_all_test",
    "//models/gpt2:gpt2_test",
    "//models/python:python_test",
    "//models/resnet:resnet_test",
    "//models/transformer:transformer_test",
    "//optim/algorithms/ad_psgd:ad_psgd_test",
    "//optim/algorithms/consensus_control:consensus_control_test",
    "//optim/algorithms/d2:d2_test",
    "//optim/algorithms/diloco:",
    "//optim/algorithms/dssfn:dssfn_test",
    "//optim/algorithms/gossip:gossip_test",
    "//optim/algorithms/gradient_tracking:",
    "//optim/algorithms/powersgd:powersgd_test",
    "//optim/algorithms/qg_dsgdm:",
    "//optim/algorithms/sgp:",
    "//optim/algorithms/slowmo:slowmo_test",
    "//optim:elastic_worker_test",
    "//topology/sun:sun_test",
    # They are programs of their own, for which many plug-ins would compile once more.
    "//experiments/plan/faults:faults_test",
    "//experiments/plan:plan_test",
    "//experiments/prediction:advise_test",
    "//experiments/prediction:declared_facts_test",
    "//experiments/prediction:predict_test",
    "//experiments/record/sinks/",
    "//experiments/sweep/launchers/",
    "//experiments/sweep/testing:",
    "//experiments/training/features:remote_features_test",
    "//experiments/training/measure:memory_test",
    "//experiments/training/pipeline:delayed_updates_test",
    "//experiments/training/pipeline:stages_test",
    "//experiments/training/pipeline:unequal_replicas_test",
    "//experiments/training/rehearsal:rehearsal_test",
    "//experiments/training/rehearsal:trial_test",
    "//experiments/training/run:run_test",
    "//experiments/training:conditions_test",
    "//experiments/training:idle_client_test",
    "//experiments/training:trainer_test",
    "//optim:disagreement_noise_test",
)

# The README's tests: those in C++, trainings from configs, and a PyTorch script.
test_suite(
    name = "quick",
    tags = ["-manual"],
    tests = [test for test in CC_TESTS if not test.startswith(NOT_QUICK)] + [
        "//python:import_test",
        "//python/loop:example_test",
        "//tests/golden:golden_test",
    ],
)

# What crosses folders: the binary as a user meets it.

light_driver(
    name = "starling_without_torch",
    plugins = ["//models/paced", "//models/quadratic"],
    visibility = ["//tests:__subpackages__"],
)

py_library(
    name = "starling",
    testonly = True,
    srcs = ["starling.py"],
    data = [":starling_without_torch", "//tests/programs:starling"],
    visibility = ["//tests:__subpackages__"],
    deps = ["//tools:quick_start", "//tools/packages:needs", "//tools/warm_start"],
)

driver_test(name = "analysis_test", data = ["//docs:results.md"])

driver_test(name = "backends_test", mpirun = True, deps = ["//tools:test_sample"])

driver_test(name = "calibrate_test")

driver_test(name = "fit_test")

driver_test(name = "fit_links_test", data = ["//cluster:gpt3_xl.textproto"])

driver_test(name = "pipeline_advice_test", deps = ["//tools:test_sample"])

driver_test(name = "installed_test")

driver_test(name = "input_test", mpirun = True)

driver_test(name = "limits_test")

driver_test(name = "measuring_test", deps = [":safetensors"])

driver_test(name = "mistakes_test", size = "small")

# It reads the whole tree, whose digest is therefore its input.
driver_test(
    name = "docs_test",
    env_inherit = ["STARLING_SOURCE_DIGEST"],
    tags = ["no-sandbox"],
    deps = ["//tools/manual:library"],
)

driver_test(name = "optimum_test", deps = [":safetensors"])

driver_test(name = "dssfn_test", deps = [":safetensors"])

driver_test(
    name = "papers_test",
    data = ["//experiments/recipes:files"],
    deps = ["//tools/papers:library"],
)

driver_test(
    name = "python_model_test",
    data = ["//models/python:zoo.py"],
    mpirun = True,
    deps = [":safetensors"],
)

driver_test(name = "mean_clipping_test")

driver_test(name = "pytorch_test", data = ["//docs:pytorch"], mpirun = True)

driver_test(name = "recipes_test", data = ["//experiments/recipes:files"], deps = ["//tools:test_sample"])

driver_test(name = "report_test")  # starts a browser, which needs nothing but the loopback device

driver_test(name = "reproducibility_test")

driver_test(name = "sim_test")

driver_test(name = "stages_test", mpirun = True, deps = [":safetensors"])

driver_test(name = "sweep_test")

driver_test(name = "sweep_report_test")

driver_test(name = "sweep_mpirun_test", mpirun = True)

driver_test(name = "target_test")

driver_test(name = "training_test")

driver_test(name = "translation_test")

driver_test(
    name = "usage_test",
    size = "small",
    data = ["//experiments/configs:quickstart.textproto"],
)

driver_test(name = "memory_check_test", size = "small")

driver_test(name = "users_python_test", size = "small")

driver_test(name = "verify_test", size = "small")

driver_test(name = "warm_start_test", size = "small")

driver_test(
    name = "without_cpp_test",
    data = [
        "//models/torchscript:README.md",
        "//models/torchscript:write_example",
    ],
    mpirun = True,
    deps = [":safetensors"],
)

# It reads the whole tree, whose digest is therefore its input.
driver_test(
    name = "plugins_test",
    size = "small",
    env_inherit = ["STARLING_SOURCE_DIGEST"],
    tags = ["no-sandbox"],
    deps = ["//tools:update_plugins"],
)

# Trainings and sweeps that are killed at some moments; the proofs do so at 100.

py_library(
    name = "kills",
    testonly = True,
    srcs = ["kills.py"],
    visibility = ["//tests:__subpackages__"],
    deps = [":starling"],
)

py_library(
    name = "safetensors",
    testonly = True,
    srcs = ["safetensors.py"],
    visibility = ["//tests:__subpackages__"],
)

driver_test(name = "resume_test", mpirun = True, deps = [":kills", ":safetensors"])

driver_proof(name = "kills_proof", srcs = ["kills.py"], mpirun = True)

driver_test(name = "sweep_kills_test", srcs = ["sweep_kills.py"], args = ["--kills=8"])

driver_proof(
    name = "sweep_kills_proof",
    size = "large",
    srcs = ["sweep_kills.py"],
    args = ["--kills=100"],
)

# Thousands of workers.
driver_proof(name = "sim_scale_proof")

# With a card that this machine need not have.

starling_library(
    name = "pretend_passes",
    visibility = ["//tests:__subpackages__"],
    testonly = True,
    hdrs = [],
    alwayslink = True,
    deps = [
        "//core/device:pretend_device",
        "//optim/optimizers/accum_adam",
        "//optim/optimizers/adam",
        "//optim/optimizers/sgd",
        "//optim/optimizers/sign_sgd",
    ],
)

starling_experiment(
    name = "starling_on_pretend_device",
    visibility = ["//tests:__subpackages__"],
    testonly = True,
    plugins = TEST_PLUGINS + [
        ":pretend_passes",
        "//core/device:pretend_device",
        "//models/torch:pretend_torch_device",
    ],
)

driver_test(name = "pretend_device_test", data = [":starling_on_pretend_device"])
