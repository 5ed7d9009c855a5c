"""Runs the last release's own python/release_tests, taken from Git, on a wheel of this build.

    ./bazelw run //tools/wheel:last_release [-- NAME_test.py...]

They notice a change of behaviour, which the probes of names and signatures cannot.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import pinned_packages
import pinned_tests

RELEASE = "d77703c9"
# These read private names, which any version may change, so they are left out.
PRIVATE_FILES = [
    "gpu_budgets_test.py",
    "gpu_compressors_test.py",
    "gpu_memory_test.py",
    "torch_internals_test.py",
]
PRIVATE_CASES = [
    "assumptions_test.py:test_an_optimizer_of_a_part_leaves_no_second_copy",
    "data_parallel_test.py:test_each_argument_of_ddp_is_honoured_harmless_or_refused",
    "gpu_failures_test.py:test_an_exchange_may_be_under_way_for_longer_than_the_timeout",
    "out_of_step_test.py:test_waiting_for_a_slow_worker_or_in_a_subgroup_is_no_error",
    "out_of_step_test.py:test_two_that_wait_in_one_step_for_a_third_are_not_out_of_step",
    "stop_test.py:test_a_slow_worker_needs_no_store_once_a_fast_one_has_left",
]
# It expects a refusal of what the release before had run correctly.
CORRECTED_CASES = [
    "assumptions_test.py:test_an_average_over_different_steps_is_refused_and_loses_nothing",
]
# They expect equal weights for unequal sites, no further key in metrics(), and a refusal of a plain
# Trainer's checkpoint.
OUTDATED_CASES = [
    "hf_trainer_test.py:test_refusals",
    "framework_sites_test.py:test_sites_that_stop_together_and_resume_equal_plain_torch",
    "site_restarts_test.py:test_metrics_have_the_weights_and_norms_of_plain_pytorch",
]
# The other cases only tune or stub these private names, and get today's.
RENAMED = {
    "_pace": "_timed_interval",
    "_wire": "_process_group_communicator",
    "Wire": "ProcessGroupCommunicator",
}


def _follow_renames(folder: Path) -> None:
    old_names = re.compile(rf"\b({'|'.join(RENAMED)})\b")
    for test in folder.glob("*.py"):
        test.write_text(old_names.sub(lambda name: RENAMED[name[0]], test.read_text()))


def _use_released_example(tree: Path) -> None:
    """The test would take today's script from `starling examples`, which prints in other steps."""
    test = tree / pinned_tests.FOLDER / "guides_test.py"
    script = str(tree / "docs/own_loop/sites.py")
    test.write_text(test.read_text().replace('["sites.py",', f"[{script!r},"))


def main(names: list[str]) -> bool:
    workspace = os.environ["BUILD_WORKSPACE_DIRECTORY"]
    archive = subprocess.run(["git", "archive", RELEASE], cwd=workspace, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"this checkout lacks commit {RELEASE}; run: git fetch --unshallow")
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run(["tar", "--extract"], cwd=scratch, input=archive.stdout, check=True)
        tree = Path(scratch)
        _follow_renames(tree / pinned_tests.FOLDER)
        _use_released_example(tree)
        pinned = pinned_packages.installed(tree / pinned_tests.FOLDER / "requirements.txt")
        public = [name for name in pinned_tests.all_files(tree) if name not in PRIVATE_FILES]
        flags = [f"--without={case}" for case in PRIVATE_CASES + CORRECTED_CASES + OUTDATED_CASES]
        return pinned_tests.run_files(tree, names or public, pinned, flags)


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
