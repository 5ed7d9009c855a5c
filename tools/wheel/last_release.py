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
_RECIPE = '{"recipe": "methods/low_bandwidth"}'
# Replacements in the release's files, where a small one keeps a case out of LEFT_OUT.
EDITS: dict[str, dict[str, str]] = {
    # The option of docs/upgrade.md must restore the choices that these cases expect of auto.
    "python/release_tests/low_bandwidth_test.py": {
        "settings=None):": f"settings=None):\n    settings = {_RECIPE} | (settings or {{}})",
        'method="auto", group=mesh': f'method="auto", group=mesh, set={_RECIPE}',
    },
    # The table must name every recipe, and a starling.Algorithm trains on GPUs.
    "docs/combinations.md": {
        "its recipe, `low_bandwidth`": "its recipes, `slow_link` and `low_bandwidth`",
        "script) | yes | yes | no | no | no | no |": "script) | yes | yes | no | no | no | yes |",
    },
}


def apply_edits(tree: Path) -> None:
    for name, replacements in EDITS.items():
        text = (tree / name).read_text(encoding="utf-8")
        for old, new in replacements.items():
            if text.count(old) != 1:
                sys.exit(f"{name} of {RELEASE} must have {old!r} exactly once; update EDITS")
            text = text.replace(old, new)
        (tree / name).write_text(text, encoding="utf-8")


def main(names: list[str]) -> bool:
    workspace = os.environ["BUILD_WORKSPACE_DIRECTORY"]
    archive = subprocess.run(["git", "archive", RELEASE], cwd=workspace, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"this checkout lacks commit {RELEASE}; run: git fetch --unshallow")
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run(["tar", "--extract"], cwd=scratch, input=archive.stdout, check=True)
        tree = Path(scratch)
        apply_edits(tree)
        pinned = pinned_packages.installed(tree / pinned_tests.FOLDER / "requirements.txt")
        flags = [f"--without={case}" for case in LEFT_OUT]
        return pinned_tests.run_files(tree, names or pinned_tests.all_files(tree), pinned, flags)


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
