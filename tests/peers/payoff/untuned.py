"""Measures what a DDP script keeps when it changes one line and tunes nothing.

    PYTHON -m tests.peers.payoff.untuned --data=DATA
        [--methods low_bandwidth methods/noloco 'methods/diloco,algorithm.config.outer_lr=0.3']
        [--tasks larger --workers 2]

The score is (alone - method) / (alone - all-reduce), in test loss and in percent. Every method has
the learning rate that is best for all-reduce. The worker alone has the same local batch, the same
number of steps and its own best rate. `noise` is a cell's standard error over the seeds, as the
row's median, and `bytes` are relative to dense DiLoCo's.

Workers are processes with starling.DataParallel on loopback, so `auto` chooses its interval for
that link, and `low_bandwidth` keeps its own. Runs that --results holds are not repeated, so name a
new file after a change to Starling.
"""

import argparse
import math
import runpy
from pathlib import Path
from statistics import fmean, median

from tests.peers.payoff.methods import NAMES
from tests.peers.payoff.runs import Cell, train_missing
from tests.peers.payoff.scores import Scores, spread
from tests.peers.payoff.tasks import TASKS, add_data_flag
from tests.peers.payoff.training import Task, configure_torch, search_rates

_TUNING_SEED = 99


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    add("--methods", nargs="*", default=NAMES, help=f"recipes, files, or of: {' '.join(NAMES)}")
    add("--tasks", nargs="+", default=["text", "images", "finetune"], help=" ".join(TASKS))
    add("--task_file", help="a Python file whose TASKS can be named too")
    add("--workers", nargs="+", type=int, default=[2, 4])
    add("--intervals", nargs="+", type=int, help="by default each task's own")
    add("--seeds", nargs="+", type=int, default=[1])
    add("--fashion", type=Path, default="/usr/share/datasets/fashion-mnist")
    add("--cache", type=Path, default=".", help="where the pretrained model is kept")
    add("--results", type=Path, default="untuned.jsonl")
    add("--table", action="store_true", help="train nothing")
    add("--tune", action="store_true", help="search the baselines' learning rates")
    return parser.parse_args()


def method_row(scores: Scores, cells: list[Cell], method: str) -> list[str]:
    """Returns no entries if the method has no results."""
    kept = {cell: scores.gains_kept(cell, method) for cell in cells if scores.by_seed(cell, method)}
    if not kept:
        return []
    means = [fmean(values) for values in kept.values()]
    noise = median(spread(values) / math.sqrt(len(values)) for values in kept.values())
    seeds = min(map(len, kept.values()))
    traffic = fmean(cell.interval * scores.mean(cell, method, "traffic") for cell in kept)
    entries = [f"{fmean(kept[cell]):.0f}" if cell in kept else "." for cell in cells]
    summary = [f"{number:.0f}" for number in (fmean(means), min(means), noise, seeds)]
    return [*entries, *summary, f"{traffic:.2f}"]


def print_table(scores: Scores, cells: list[Cell], methods: list[str]) -> None:
    rows = {
        "task": [cell.task for cell in cells],
        "workers": [cell.workers for cell in cells],
        "interval": [cell.interval for cell in cells],
        "outer steps": [TASKS[cell.task].steps // cell.interval for cell in cells],
        "loss alone": [f"{scores.mean(cell, 'alone'):.4f}" for cell in cells],
        "gain": [f"{fmean(scores.allreduce_gains(cell)):.4f}" for cell in cells],
        "its sd": [f"{spread(scores.allreduce_gains(cell)):.4f}" for cell in cells],
    }
    rows["its sd"] += ["mean", "worst", "noise", "seeds", "bytes"]
    rows |= {method: method_row(scores, cells, method) for method in methods}
    width = max(map(len, rows))
    for name, entries in rows.items():
        if entries:
            print(name.ljust(width), *(f"{entry:>8}" for entry in entries))


def print_best_rates(tasks: dict[str, Task], worker_counts: list[int]) -> None:
    for name, task in tasks.items():
        for workers in worker_counts:
            losses = search_rates(task, workers, [_TUNING_SEED])
            entries = {rate: f"{rate:.3g}: {loss:.4f}" for rate, loss in losses.items()}
            best = min(losses, key=losses.get)
            entries[best] += "*"
            print(name, workers, "  ".join(entries.values()), flush=True)


def main() -> None:
    args = parse_arguments()
    if args.task_file:
        TASKS.update(runpy.run_path(args.task_file)["TASKS"])
    cells = [
        Cell(task, workers, interval)
        for task in args.tasks
        for workers in args.workers
        for interval in args.intervals or TASKS[task].intervals
    ]
    if not args.table:
        configure_torch()
        tasks = {name: TASKS[name](args) for name in args.tasks}
        if args.tune:
            print_best_rates(tasks, [1, *args.workers])
            return
        train_missing(tasks, cells, args.methods, args.seeds, args.results)
    print_table(Scores(args.results, args.seeds), cells, args.methods)


if __name__ == "__main__":
    main()
