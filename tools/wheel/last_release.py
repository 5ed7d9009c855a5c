"""Runs the last release's own python/release_tests, taken from Git, on a wheel of this build.

    ./bazelw run //tools/wheel:last_release [-- [--release=COMMIT] [--shard=I/N] NAME_test.py...]

They notice a change of behaviour, which the probes of names and signatures cannot. Without
--release and names, it also runs the files that ALSO_BY_DEFAULT names of earlier releases.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import installed_tests
import pinned_packages
import pinned_tests

RELEASE = "8211d3ee"
# Files of earlier releases that the default run includes.
ALSO_BY_DEFAULT = {"49ad9885": ["gpu_site_bytes_test.py"]}
# For each release, entries FILE:CASE with their reasons, such as a documented change.
LEFT_OUT: dict[str, list[str]] = {
    RELEASE: [
        # It constructs the private Job, whose fields are two records now.
        "auto_timing_test.py:test_it_names_what_limits_the_speedup",
        # It expects cached blocks to count as used memory.
        "gpu_sync_test.py:test_the_state_leaves_a_gpu_that_has_no_room_or_loses_it",
    ],
    "49ad9885": [
        # It expects evaluations to repeat the outer model.
        "low_bandwidth_test.py:test_under_auto_only_the_last_iteration_averages_exactly",
        # It expects no warning of a collective that a framework makes in every step.
        "assumptions_test.py:test_rare_ones_and_those_of_frameworks_or_inside_a_worker_are_not",
        # It expects flatten_optimizer_state_dict to be refused.
        "checkpoints_test.py:test_what_would_lose_the_state_is_told",
    ],
}
_RECIPE = '{"recipe": "methods/low_bandwidth"}'
_REVISION = '{"recipe": "methods/slow_link_v1"}'
_PROCESS = 'group="process"'
_ENGINE = "from starling._loop.engine"
_AUTO = "from starling._loop.auto"
_WINDOW = {f"{_ENGINE} import _auto_window": f"{_AUTO} import _window as _auto_window"}
_TIMING = {f"{_ENGINE}._auto_timing": f"{_AUTO}._timing"}
_SCHEDULE = {f"{_ENGINE}._auto_schedule": f"{_ENGINE}._schedule"}
# For each release, replacements in its files, where a small one keeps a case out of LEFT_OUT.
EDITS: dict[str, dict[str, dict[str, str]]] = {
    RELEASE: {
        # The table must name every recipe.
        "docs/combinations.md": {"`slow_link` and `low": "`slow_link`, `slow_link_v1` and `low"},
        # Its emulator has no memory left after a failed allocation, which the doctor provokes.
        "tools/referee/gpu.cc": {
            "  const size_t offset = used_.": (
                "  if (bytes >= kMemoryBytes) return nullptr;\n  const size_t offset = used_."
            ),
        },
        # The private modules of auto have other names. Its recipe needs the option in one job.
        "python/release_tests/auto_changes_test.py": {
            **_SCHEDULE,
            f"{_ENGINE}._auto_window": f"{_AUTO}._window",
            "Script(set=settings)": f"Script({_PROCESS}, set=settings)",
        },
        "python/release_tests/auto_timing_test.py": {
            f"{_ENGINE} import _auto_report, _auto_timing, _auto_window": (
                f"{_AUTO} import _report as _auto_report, _timing as _auto_timing, "
                "_window as _auto_window"
            ),
            f"{_ENGINE}._auto_choice": f"{_AUTO}._choice",
            "set=settings)": f"set=settings, {_PROCESS})",
            "dataclasses.replace(job, ": "job.with_times(",
            **{
                f"job.{name}": f"job.times.{name}"
                for name in ("step_ms", "latency_ms", "ms_per_mb")
            },
            "job.compression_ms": "job.recipe.compression_ms + job.recipe.turn_ms",
            "job.exchange_mb": "job.recipe.exchange_mb",
            # Its fake link must mark its wait, which processor time no longer tells from work.
            'mock.patch.object(_auto_window, "time", clock).start()': (
                'for name in "_gpu._instants", "_loop.auto._spans", "_loop.auto._window":\n'
                '            mock.patch(f"starling.{name}.time", clock).start()\n'
                "        _auto_window.TimingWindow._contention_seconds = lambda _: 0"
            ),
            "self.wall_ms += ROUND_TRIP_MS + mb": (
                "with starling._comm._waits.waiting(): self.wall_ms += ROUND_TRIP_MS + mb"
            ),
        },
        "docs/quickstart.md": {"--method=auto": "--method=auto --group=process"},
        "docs/ddp_to_diloco.md": {'(model, method="auto")': f'(model, method="auto", {_PROCESS})'},
        "python/release_tests/guides_test.py": {'method="auto")': f'method="auto", {_PROCESS})'},
        "python/release_tests/fake_times.py": {
            **_WINDOW,
            **_TIMING,
            "Window.lead_ms =": (
                "Window.lead_ms = _auto_window.TimingWindow.waiting_ms = "
                "_auto_window.TimingWindow.overhead_share ="
            ),
        },
        "python/release_tests/gpu_sites_test.py": _TIMING,
        "python/release_tests/three_weeks.py": _WINDOW,
        "python/release_tests/low_bandwidth_test.py": {
            **_SCHEDULE,
            "optimizer, set=settings)": f"optimizer, set=settings, {_PROCESS})",
            '"auto", set=settings)': f'"auto", set=settings, {_PROCESS})',
            # Revision 2 counts a turn's fixed cost, and so chooses otherwise.
            '29, "algorithm.config.delay": 1}': '29, "algorithm.config.delay": 2}',
            '["every_steps"], 5)': '["every_steps"], 4)',
        },
        # These cases compare with revision 1 of the recipe, which the option must restore.
        "python/release_tests/slow_link_test.py": {
            '"auto", set=settings)': f'"auto", set=settings, {_PROCESS})',
            '"auto", set=settings, **options)': (
                f'"auto", set=settings, **(options or dict({_PROCESS})))'
            ),
            'inner, "slow_link", set=every(interval))': (
                f'inner, "slow_link", set=every(interval) | {_REVISION})'
            ),
        },
        # The option of docs/upgrade.md must restore a finished run that has only a count.
        "python/release_tests/first_step_test.py": {
            'with told("steps() goes on at step 9"):\n    ': "",
            "            self.assertEqual(steps_of(loop, 9), [])": (
                "self.assertEqual(steps_of(loop, 9, start=9), [])"
            ),
        },
    },
    "49ad9885": {
        # The option of docs/upgrade.md must restore the choices that these cases expect of auto.
        "python/release_tests/fake_times.py": _TIMING,
        "python/release_tests/low_bandwidth_test.py": {
            **_SCHEDULE,
            "settings=None):": f"settings=None):\n    settings = {_RECIPE} | (settings or {{}})",
            'method="auto", group=mesh': f'method="auto", group=mesh, set={_RECIPE}',
        },
        # The private copy_local_tensors is gone. A site now holds a step's average in this way.
        "python/release_tests/gpu_site_bytes_test.py": {
            "model.averaged()": (
                "TrainingHandle(model).average_of_step(evaluates=True, asks_once=True)"
            ),
            "TrainingHandle(model).copy_local_tensors(), ": "",
        },
        # The table must name every recipe, and a starling.Algorithm trains on GPUs.
        "docs/combinations.md": {
            "its recipe, `low_bandwidth`": (
                "its recipes, `slow_link`, `slow_link_v1` and `low_bandwidth`"
            ),
            "script) | yes | yes | no | no | no | no |": (
                "script) | yes | yes | no | no | no | yes |"
            ),
        },
    },
}


class Shard(NamedTuple):
    """Every `total`th file, beginning with the `number`th."""

    number: int
    total: int


def parse_shard(text: str) -> Shard:
    match = re.fullmatch(r"([0-9]+)/([0-9]+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError(f"expected I/N with I from 1 to N, but found {text!r}")
    return Shard(int(match[1]), int(match[2]))


def extract(release: str, tree: Path) -> None:
    workspace = os.environ["BUILD_WORKSPACE_DIRECTORY"]
    archive = subprocess.run(["git", "archive", release], cwd=workspace, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"this checkout lacks commit {release}; run: git fetch --unshallow")
    tree.mkdir()
    subprocess.run(["tar", "--extract"], cwd=tree, input=archive.stdout, check=True)


def apply_edits(release: str, tree: Path) -> None:
    for name, replacements in EDITS[release].items():
        text = (tree / name).read_text(encoding="utf-8")
        for old, new in replacements.items():
            if text.count(old) != 1:
                sys.exit(f"{name} of {release} must have {old!r} exactly once; update EDITS")
            text = text.replace(old, new)
        (tree / name).write_text(text, encoding="utf-8")


def run_files(release: str, tree: Path, names: list[str]) -> bool:
    print(f"== release {release}: {' '.join(names)}", flush=True)
    pinned = pinned_packages.installed(tree / installed_tests.FOLDER / "requirements.txt")
    flags = [f"--without={case}" for case in LEFT_OUT[release]]
    return pinned_tests.run_files(tree, names, pinned, flags)


def main(release: str | None, names: list[str], shard: Shard) -> bool:
    chosen = release or RELEASE
    earlier = {} if release or names else ALSO_BY_DEFAULT
    with tempfile.TemporaryDirectory() as scratch:
        trees = {commit: Path(scratch, commit) for commit in (chosen, *earlier)}
        for commit, tree in trees.items():
            extract(commit, tree)
            apply_edits(commit, tree)
        known = pinned_tests.all_files(trees[chosen])
        if unknown := [name for name in names if name not in known]:
            sys.exit(f"{installed_tests.FOLDER} of {chosen} has no test {', '.join(unknown)}")
        wanted = {chosen: names or known, **earlier}
        files = [(commit, name) for commit in wanted for name in wanted[commit]]
        of_shard: dict[str, list[str]] = {}
        for commit, name in files[shard.number - 1 :: shard.total]:
            of_shard.setdefault(commit, []).append(name)
        if not of_shard:
            sys.exit(f"shard {shard.number}/{shard.total} has none of the {len(files)} files")
        passed = [run_files(commit, trees[commit], of_shard[commit]) for commit in of_shard]
    return all(passed)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--release", choices=list(EDITS), help="runs only this release's files")
    parser.add_argument(
        "--shard",
        type=parse_shard,
        default=Shard(1, 1),
        metavar="I/N",
        help="runs every Nth file, beginning with the Ith; I counts from 1",
    )
    parser.add_argument("names", nargs="*", metavar="NAME_test.py")
    return parser.parse_args()


if __name__ == "__main__":
    options = parse_arguments()
    sys.exit(0 if main(options.release, options.names, options.shard) else 1)
