"""Tries what the papers behind Starling claim, and writes docs/papers.md with what came out.

    ./bazelw run //experiments:papers                    all of them, one after the other
    ./bazelw run //experiments:papers -- mc_dsgt dtfm    these two
    ./bazelw run //experiments:papers -- --list          what there is
    ./bazelw run //experiments:papers -- --page          the page once more, from the results that are there

Each is a sweep below sweeps/papers. Started again, a sweep goes on where it was stopped, and does nothing
if it is done. Flags that are not listed here go to `starling sweep`, such as --jobs=1 or --accept_build.
"""

import argparse
import csv
import glob
import json
import os
import signal
import subprocess
import sys

from experiments.papers import page
from experiments.papers.rows import PAPERS, SHARED, NoNumber
from tools import debian_python

# Bazel says where the tree is, because it starts programs elsewhere.
ROOT = os.environ.get("BUILD_WORKSPACE_DIRECTORY", os.getcwd())
STARLING = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "starling")
RESULTS = "experiments/papers/results.json"
STOPPED = (75, 130)  # exit codes of a sweep that was asked to stop


def read_sweep(directory, metrics):
    """Returns what the sweep in `directory` has measured: the means of these metrics, and its origin."""
    with open(os.path.join(directory, "summary.csv"), encoding="utf-8") as file:
        table = list(csv.reader(file))
    head = table[0]
    rows, seeds = [], 0
    for line in table[1:]:
        seeds = max(seeds, int(line[head.index("n")]))
        row = {"labels": line[:head.index("n")]}
        for metric in metrics:
            value = line[head.index(metric + "_mean")]
            if value:
                row[metric] = float("%.6g" % float(value))
        rows.append(row)
    manifests = []
    for path in glob.glob(os.path.join(glob.escape(directory), "runs", "*", "manifest.json")):
        with open(path, encoding="utf-8") as file:
            manifests.append(json.load(file))
    last = max(manifests, key=lambda manifest: manifest["end_time"])
    return {"date": last["end_time"][:10],
            "machine": "%d cores of an %s" % (last["host"]["cores"], last["host"]["cpu_model"]),
            "seeds": seeds, "rows": rows}


def run(paper, directory, flags):
    """Runs the sweep of a paper, or what is left of it. Returns the exit code."""
    command = [STARLING, "sweep", "--config=experiments/" + paper.sweep, "--sweep_dir=" + directory,
               "--resume", *flags]
    return subprocess.run(command, cwd=ROOT, env=dict(os.environ, BUILD_WORKING_DIRECTORY=ROOT),
                          check=False).returncode


def write(results):
    """Writes the results into the tree, and the page with its figures that they come to."""
    results = {paper.name: results[paper.name] for paper in PAPERS + [SHARED] if paper.name in results}
    texts = {RESULTS: json.dumps(results, indent=1) + "\n", **page.files(results)}
    for path, text in texts.items():
        with open(os.path.join(ROOT, path), "w", encoding="utf-8") as file:
            file.write(text)


def main(arguments):
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name", nargs="*", help="which papers; default: all")
    parser.add_argument("--list", action="store_true", help="print what there is, and run nothing")
    parser.add_argument("--page", action="store_true",
                        help="write the page from the results that are there, and run nothing")
    options, flags = parser.parse_known_args(arguments)
    known = {paper.name: paper for paper in PAPERS + [SHARED]}
    if options.list:
        for paper in known.values():
            print("%-20s%s" % (paper.name, paper.claim))
        return 0
    for name in options.name:
        if name not in known:
            return "papers: there is no %s; there are %s" % (name, ", ".join(known))

    # Ctrl-C goes to the sweep as well, which stops its runs in order.
    signal.signal(signal.SIGINT, lambda *_: None)
    with open(os.path.join(ROOT, RESULTS), encoding="utf-8") as file:
        results = json.load(file)
    if options.page:
        write(results)
        return 0
    failed = []
    chosen = options.name or list(known)
    for place, name in enumerate(chosen, 1):
        paper = known[name]
        print("\n%d of %d: %s. %s" % (place, len(chosen), paper.method, paper.claim), flush=True)
        # Papers that are tried by the same sweep share its directory.
        directory = os.path.join(ROOT, "sweeps", "papers",
                                 os.path.basename(paper.sweep).split(".")[0])
        code = run(paper, directory, flags)
        if code in STOPPED:
            return code
        if code:
            failed.append(name)
            continue
        measured = {**results, name: read_sweep(directory, paper.metrics)}
        try:
            print("Seen: %s. %s" % page.judge(paper, measured)[1:], flush=True)
        except NoNumber as missing:
            print("The claim cannot be judged, because %s." % missing, flush=True)
            failed.append(name)
            continue
        results = measured
        write(results)
    print("\ndocs/papers.md says what came out.")
    return "papers: no result of %s; the reason stands above" % ", ".join(failed) if failed else 0


if __name__ == "__main__":
    debian_python.use_docs_packages()
    sys.exit(main(sys.argv[1:]))
