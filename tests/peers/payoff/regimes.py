"""Measures what a method keeps of all-reduce's gain in regimes that real labs bring, untuned.

    PYTHON -m tests.peers.payoff.regimes --data=DATA [--all] [--seeds 1 2 3]
        [--methods methods/slow_link 'methods/diloco,algorithm.config.outer_lr=0.3']
        [--cells languages/2/2 long/4/32]
    PYTHON -m tests.peers.payoff.regimes --data=DATA --ordinary [linear_probe recommender]

A cell is task/workers/interval, and the method has all-reduce's best learning rate. Workers are
processes on loopback, so a method that does not overlap its exchanges looks better than it is.

  kept      the share of all-reduce's gain in test loss over one worker, with its standard error
  speed-up  the steps that one worker needs for the same loss, over the steps taken
  bits      the bits that a worker sends to each other one, for a weight and an interval

The one worker has all labs' data, and its own best rate for each length of run. A seed changes a
cell by about 8 points, so judge by three seeds or by the mean. Runs that --results holds are not
repeated, so name a new file after a change to Starling.

--ordinary runs the suite of ordinary programs in place of these cells (ordinary_suite.py). Its
columns are the speed-ups for workers/interval, and the runs with a rejection or a warning.
"""

import argparse
import math
import runpy
from pathlib import Path
from statistics import fmean

from tests.peers.payoff import ordinary_suite
from tests.peers.payoff.ordinary_programs import PROGRAMS
from tests.peers.payoff.regime_baselines import Baselines
from tests.peers.payoff.regime_tasks import CELLS, MORE_CELLS, TASKS
from tests.peers.payoff.runs import Cell, train_missing
from tests.peers.payoff.scores import Scores, spread
from tests.peers.payoff.tasks import add_data_flag
from tests.peers.payoff.training import Task, configure_torch

_BITS_OF_A_WEIGHT = 32
_LEAST_COUNTED = -100  # so that one divergence does not decide the mean


def parse_cell(text: str) -> Cell:
    task, workers, interval = text.split("/")
    return Cell(task, int(workers), int(interval))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    add("--methods", nargs="+", default=["methods/slow_link"], help="each with any ,path=value")
    add("--cells", nargs="+", type=parse_cell, help=f"with the tasks {' '.join(TASKS)}")
    add("--all", action="store_true", help="20 cells in place of 8")
    add("--ordinary", nargs="*", choices=PROGRAMS, help="these programs, or else all")
    add("--seeds", nargs="+", type=int, default=[1])
    add("--task_file", help="a Python file whose TASKS can be named too")
    add("--fashion", type=Path, default="/usr/share/datasets/fashion-mnist")
    add("--results", type=Path, default="regimes.jsonl")
    stored = Path(__file__).with_name("regime_baselines.json")
    add("--baselines", type=Path, default=stored, help="gets those that it lacks")
    return parser.parse_args()


def measure(
    args: argparse.Namespace, baselines: Baselines, task: Task, cell: Cell, method: str
) -> float:
    """Prints a row, and returns its gain kept."""
    task.rates = {cell.workers: baselines.rate(cell.workers, task.steps)}
    train_missing({cell.task: task}, [cell], [method], args.seeds, args.results)
    scores = Scores(args.results, args.seeds)
    losses = list(scores.by_seed(cell, method).values())
    alone = fmean(baselines.losses(1, task.steps))
    together = baselines.losses(cell.workers, task.steps)
    gain = alone - fmean(together)
    kept = [100 - 100 * (own - best) / gain for own, best in zip(losses, together, strict=True)]
    error = spread(kept) / math.sqrt(len(kept))
    # All-reduce sends 2 / n as much as an all-gather of the same values.
    bytes_of_gather = scores.mean(cell, method, "traffic") * 2 / cell.workers
    print(
        f"{'/'.join(map(str, cell)):18} {alone:6.3f} {fmean(together):6.3f} {fmean(losses):6.3f}",
        f"{fmean(kept):6.0f} {error:3.0f} {baselines.speed_up(fmean(losses)):8.2f}",
        f"({baselines.speed_up(fmean(together)):6.2f})",
        f"{bytes_of_gather * _BITS_OF_A_WEIGHT * cell.interval:5.2f}",
        flush=True,
    )
    return fmean(kept) if math.isfinite(fmean(kept)) else -math.inf


def main() -> None:
    args = parse_arguments()
    configure_torch()
    if args.ordinary is not None:
        for method in args.methods:
            ordinary_suite.run(args, method)
        return
    classes = TASKS | (runpy.run_path(args.task_file)["TASKS"] if args.task_file else {})
    cells = args.cells or [*map(parse_cell, CELLS + MORE_CELLS if args.all else CELLS)]
    tasks = {name: classes[name](args) for name in {cell.task for cell in cells}}
    baselines = {
        name: Baselines(args.baselines, name, task, args.seeds) for name, task in tasks.items()
    }
    for method in args.methods:
        print(f"{method}\n{'cell':18}  alone all-r. method   kept  +- speed-up (all-r.)  bits")
        kept = [measure(args, baselines[one.task], tasks[one.task], one, method) for one in cells]
        mean = fmean(max(score, _LEAST_COUNTED) for score in kept)
        print(f"kept: mean {mean:.0f}, worst {min(kept):.0f}")


if __name__ == "__main__":
    main()
