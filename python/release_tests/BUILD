# The tests on PyPI's torch and frameworks:
#
#   ./bazelw run //tools/wheel:pinned_packages
#   ./bazelw test //python/release_tests
load(":release_test.bzl", "release_test")

package(default_testonly = True)

test_suite(
    name = "release_tests",
    tags = ["manual"],
    tests = [
        ":checkpoints",
        ":framework_sites",
        ":frameworks",
        ":gate_auto",
        ":gate_loop",
        ":gpu_methods",
        ":gpus",
        ":guides",
        ":loop",
        ":sites",
        ":stored",
    ],
)

# What .ci/run runs, in two targets so that it uses two cores.
GATE_AUTO = [
    "auto_sites_test.py",
    "auto_timing_test.py",
    "slow_link_test.py",
]

GATE_LOOP = [
    "data_parallel_test.py",
    "first_step_test.py",
    "own_loop_test.py",
]

CHECKPOINTS = [
    "checkpoints_by_name_test.py",
    "checkpoints_test.py",
]

FRAMEWORKS = [
    "frameworks_test.py",
    "hf_trainer_test.py",
    "stages_test.py",
    "torch_internals_test.py",
]

FRAMEWORK_SITES = [
    "auto_frameworks_test.py",
    "callbacks_test.py",
    "combinations_test.py",
    "framework_defaults_test.py",
    "framework_labs_test.py",
    "framework_nodes_test.py",
    "framework_sites_test.py",
    "moves_test.py",
    "sharded_frameworks_test.py",
    "slow_data_test.py",
    "split_epochs_test.py",
    "three_weeks_test.py",
    "unattended_frameworks_test.py",
]

GPU_METHODS = [
    "gpu_combinations_test.py",
    "gpu_ddp_habits_test.py",
    "gpu_frameworks_test.py",
    "gpu_methods_test.py",
    "gpu_python_methods_test.py",
]

GPUS = [
    "advice_test.py",
    "referee_test.py",
] + glob(
    ["gpu_*_test.py"],
    exclude = GPU_METHODS,
)

GUIDES = [
    "cluster_guide.py",
    "guides_test.py",
    "two_labs_test.py",
]

SITES = [
    "auto_changes_test.py",
    "lanes_test.py",
    "rejections_test.py",
    "several_optimizers_test.py",
    "sync_seconds_test.py",
    "site_checks_test.py",
    "site_forks_test.py",
    "site_restarts_test.py",
    "sites_test.py",
]

STORED = glob(["stored_*_test.py"])

release_test(
    name = "gate_auto",
    srcs = GATE_AUTO,
)

release_test(
    name = "gate_loop",
    srcs = GATE_LOOP,
    data = [
        "//python/loop:failure_test.py",
        "//python/loop:optimizer_test.py",
    ],
)

# It takes every file that no other test has.
release_test(
    name = "loop",
    srcs = glob(
        ["*_test.py"],
        exclude = CHECKPOINTS + FRAMEWORKS + FRAMEWORK_SITES + GATE_AUTO + GATE_LOOP + GPU_METHODS +
                  GPUS + GUIDES + SITES + STORED,
    ),
)

release_test(
    name = "checkpoints",
    srcs = CHECKPOINTS,
    data = ["//tests/releases/stored:scripts"],
)

release_test(
    name = "stored",
    srcs = STORED,
    data = [
        "//python:adapters",
        "//tests/releases/stored:scripts",
    ],
)

release_test(
    name = "sites",
    srcs = SITES,
    data = ["auto_sites_test.py"],
)

release_test(
    name = "gpus",
    srcs = GPUS,
    data = [
        "faulty_gpus.py",
        "full_gpus.py",
        "gpus.py",
        "hsdp_test.py",
        "sync_counts.py",
        "//tools/referee:files",
    ],
)

release_test(
    name = "gpu_methods",
    srcs = GPU_METHODS,
    data = [
        "framework_jobs.py",
        "gpus.py",
        "sharded_jobs.py",
        ":combinations",
        "//docs:scripts",
        "//python:adapters",
        "//tools/referee:files",
    ],
)

release_test(
    name = "frameworks",
    srcs = FRAMEWORKS,
    data = [
        "//core/python:modules",
        "//docs:scripts",
        "//models/python:modules",
        "//python:adapters",
        "//tests/releases/stored:scripts",
    ],
)

release_test(
    name = "framework_sites",
    srcs = FRAMEWORK_SITES,
    data = [
        "framework_jobs.py",
        "framework_site_cases.py",
        "sharded_jobs.py",
        "three_weeks.py",
        "unreliable_relay.py",
        ":combinations",
        "//docs:scripts",
        "//python:adapters",
    ],
)

release_test(
    name = "guides",
    srcs = GUIDES,
    data = [
        "guide_pages.py",
        "two_labs_inputs.py",
        "//docs:examples",
        "//docs:guides",
        "//python:adapters",
        "//tests/slurm:with_slurm",
    ],
)

filegroup(
    name = "combinations",
    srcs = [
        "combination_jobs.py",
        "combinations.py",
        "guide_pages.py",
        "//docs:combinations",
    ],
)

filegroup(
    name = "support",
    srcs = [
        "apis.py",
        "dropped_trainings.py",
        "fake_times.py",
        "forked_job.py",
        "requirements.txt",
        "site_jobs.py",
        "site_story.py",
        "staged_jobs.py",
        "start_traffic.py",
        "unequal_sites.py",
        "//python/loop:workers",
    ],
)
