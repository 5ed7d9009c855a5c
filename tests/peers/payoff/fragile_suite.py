"""Trains the programs of fragile_programs.py with local steps, on two workers.

    PYTHON -m tests.peers.payoff.fragile_suite [--intervals 2 16] [--seeds 1 2 3]
        [--methods methods/slow_link 'methods/slow_link,mixing.compressor.name=one_bit']

It prints test losses, with a star if all-reduce is ahead of one worker and the method is behind it.
Runs that --results holds are not repeated, so name a new file after a change to Starling.
"""

import argparse
from pathlib import Path

from tests.peers.payoff.fragile_programs import PROGRAMS
from tests.peers.payoff.runs import BASELINES, Cell, train_missing
from tests.peers.payoff.scores import Scores, starred_losses
from tests.peers.payoff.training import configure_torch


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--tasks", nargs="+", choices=PROGRAMS, default=list(PROGRAMS))
    add("--methods", nargs="+", default=["methods/slow_link"], help="each with any ,path=value")
    add("--intervals", nargs="+", type=int, default=[2, 16])
    add("--seeds", nargs="+", type=int, default=[1])
    add("--fashion", type=Path, default="/usr/share/datasets/fashion-mnist")
    add("--results", type=Path, default="fragile.jsonl")
    return parser.parse_args()


def main() -> None:
    args = _parse_arguments()
    configure_torch()
    tasks = {name: PROGRAMS[name](args) for name in args.tasks}
    for task in tasks.values():
        task.rates = dict.fromkeys([1, 2], task.rates[1])
    cells = [Cell(name, 2, interval) for name in tasks for interval in args.intervals]
    methods = [*BASELINES, *args.methods]
    train_missing(tasks, cells, methods, args.seeds, args.results)
    scores = Scores(args.results, args.seeds)
    print(f"{'task':20} interval", *methods, sep="  ")
    for cell in cells:
        alone, *losses = (scores.mean(cell, method) for method in methods)
        print(f"{cell.task:20} {cell.interval:8} {alone:#10.5g}", *starred_losses(losses, alone))


if __name__ == "__main__":
    main()
