"""Tries what the papers behind Starling claim, and writes docs/reproductions.md with what came out.

    ./bazelw run //experiments:papers                    all of them, one after the other
    ./bazelw run //experiments:papers -- mc_dsgt dtfm    these two
    ./bazelw run //experiments:papers -- --list          what there is
    ./bazelw run //experiments:papers -- --page          the page once more, from stored results

Each is a sweep below sweeps/papers, with a file of results in tools/papers/results. Started again,
a sweep resumes, and does nothing if it is done. Flags that are not listed here go to `starling
sweep`, such as --jobs=1 or --accept_build. With --set the task is no longer the one fixed
beforehand, and gets no verdict.
"""

import argparse
import os
import pathlib
import signal
import subprocess
import sys

from tools import debian_python
from tools.papers import page, results
from tools.papers.rows import PAPERS, Paper
from tools.papers.verdict import NoNumber

# Bazel says where the tree is, because it starts programs elsewhere.
ROOT = os.environ.get("BUILD_WORKSPACE_DIRECTORY", os.getcwd())
STARLING = str(pathlib.Path(__file__).absolute().parents[2] / "experiments/starling")
STOPPED = (75, 130)  # exit codes of a sweep that was asked to stop


def run(paper: Paper, directory: pathlib.Path, flags: list[str]) -> int:
    """Runs the sweep of a paper, or what is left of it. Returns the exit code."""
    command = [
        STARLING,
        "sweep",
        "--config=experiments/" + paper.sweep,
        f"--sweep_dir={directory}",
        "--resume",
        *flags,
    ]
    return subprocess.run(
        command, cwd=ROOT, env=dict(os.environ, BUILD_WORKING_DIRECTORY=ROOT), check=False
    ).returncode


def write_page(root: pathlib.Path) -> None:
    """Writes the page and its figures from the stored results."""
    for path, text in page.files(results.load(root, PAPERS)).items():
        (root / path).write_text(text, encoding="utf-8")


def main(arguments: list[str]) -> int | str:
    parser = argparse.ArgumentParser(
        description=__doc__,
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("name", nargs="*", help="which papers; default: all")
    parser.add_argument("--list", action="store_true", help="print what there is, and run nothing")
    parser.add_argument(
        "--page",
        action="store_true",
        help="write the page from the results that are there, and run nothing",
    )
    options, flags = parser.parse_known_args(arguments)
    known = {paper.name: paper for paper in PAPERS}
    if options.list:
        for paper in known.values():
            print(f"{paper.name:20}{paper.method}")
        return 0
    for name in options.name:
        if name not in known:
            return "papers: there is no {}; there are {}".format(name, ", ".join(known))

    # Ctrl-C goes to the sweep as well, which stops its runs in order.
    signal.signal(signal.SIGINT, lambda *_: None)
    root = pathlib.Path(ROOT)
    if options.page:
        write_page(root)
        return 0
    overrides = [flag for flag in flags if flag.lstrip("-").startswith("set")]
    failed = []
    chosen = options.name or list(known)
    for place, name in enumerate(chosen, 1):
        paper = known[name]
        print(f"\n{place} of {len(chosen)}: {paper.method}", flush=True)
        # A sweep refuses a directory that was begun with another base.
        directory = root / "sweeps" / "papers" / (f"{name}-{results.task_id(root, paper)}")
        code = run(paper, directory, flags)
        if code in STOPPED:
            return code
        if code:
            failed.append(name)
        if code or "--dry_run" in flags:
            continue
        result = results.read_sweep(root, paper, directory, overrides)
        try:
            for claim, verdict in zip(paper.claims, page.verdicts(paper, result), strict=True):
                print(f"{claim.statement} Seen: {verdict}.", flush=True)
        except NoNumber as missing:
            print(f"The claim cannot be judged, because {missing}.", flush=True)
            failed.append(name)
            continue
        results.store(root, paper, result)
        write_page(root)
    print("\ndocs/reproductions.md says what came out.")
    return (
        "papers: no result of {}; the reason stands above".format(", ".join(failed))
        if failed
        else 0
    )


if __name__ == "__main__":
    debian_python.use_docs_packages()
    sys.exit(main(sys.argv[1:]))
