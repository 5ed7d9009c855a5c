"""Runs the last release's own python/release_tests, taken from Git, on a wheel of this build.

    ./bazelw run //tools/wheel:last_release [-- NAME_test.py...]

They notice a change of behaviour, which the probes of names and signatures cannot.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pinned_packages
import pinned_tests

RELEASE = "49ad9885"
# Entries FILE:CASE, each with its reason, such as a private name that has changed.
LEFT_OUT: list[str] = [
    # It expects method="auto" to name methods/low_bandwidth.
    "low_bandwidth_test.py:test_a_resume_keeps_the_choice_and_so_do_the_printed_settings",
    # It expects evaluations to repeat the outer model.
    "low_bandwidth_test.py:test_under_auto_only_the_last_iteration_averages_exactly",
    # It expects no warning of a collective that a framework makes in every step.
    "assumptions_test.py:test_rare_ones_and_those_of_frameworks_or_inside_a_worker_are_not",
    # It expects flatten_optimizer_state_dict to be refused.
    "checkpoints_test.py:test_what_would_lose_the_state_is_told",
    # They call the private TrainingHandle.copy_local_tensors.
    "gpu_site_bytes_test.py:test_an_outer_step_copies_only_its_fragment",
    "gpu_site_bytes_test.py:test_four_processes_hold_the_outer_state_once",
    "gpu_site_bytes_test.py:test_two_processes_hold_the_outer_state_once",
]


def main(names: list[str]) -> bool:
    workspace = os.environ["BUILD_WORKSPACE_DIRECTORY"]
    archive = subprocess.run(["git", "archive", RELEASE], cwd=workspace, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"this checkout lacks commit {RELEASE}; run: git fetch --unshallow")
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run(["tar", "--extract"], cwd=scratch, input=archive.stdout, check=True)
        tree = Path(scratch)
        pinned = pinned_packages.installed(tree / pinned_tests.FOLDER / "requirements.txt")
        flags = [f"--without={case}" for case in LEFT_OUT]
        return pinned_tests.run_files(tree, names or pinned_tests.all_files(tree), pinned, flags)


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
