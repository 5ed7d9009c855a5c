"""Checks that a method harms no ordinary program, also at a rate that nobody has tuned.

Each program runs at the best rate of one worker, and at a third and a tenth of it. The speed-up is
over one worker with the same rate.
"""

import argparse
import copy
from pathlib import Path
from statistics import fmean

from tests.peers.payoff.ordinary_programs import PROGRAMS
from tests.peers.payoff.regime_baselines import BaselinesAtOneRate
from tests.peers.payoff.runs import Cell, read_records, train_missing
from tests.peers.payoff.training import Task

DIVISORS_OF_THE_RATE = 1, 3, 10
_WORKERS_AND_INTERVALS = (2, 2), (2, 16), (4, 2), (4, 16)
BASELINES = Path(__file__).with_name("ordinary_baselines.json")


def _at_lower_rate(program: Task, divisor: int) -> Task:
    task = copy.copy(program)
    task.rates = dict.fromkeys((1, 2, 4), program.rates[1] / divisor)
    return task


def _measure(
    args: argparse.Namespace, name: str, task: Task, method: str
) -> tuple[list[float], int]:
    """Prints a row. Returns its speed-ups, and how many runs had a rejection or a warning."""
    cells = [Cell(name, *setting) for setting in _WORKERS_AND_INTERVALS]
    train_missing({name: task}, cells, [method], args.seeds, args.results)
    records = read_records(args.results)
    baselines = BaselinesAtOneRate(BASELINES, name, task, args.seeds)
    speed_ups = []
    alarms = 0
    for cell in cells:
        of_seeds = [records[cell.run(method, seed)] for seed in args.seeds]
        speed_ups.append(baselines.speed_up(fmean(record["loss"] for record in of_seeds)))
        alarms += sum(bool(record["rejections"] or record["warnings"]) for record in of_seeds)
    print(f"{name:20}", *(f"{one:6.2f}" for one in speed_ups), f"{alarms:6}", flush=True)
    return speed_ups, alarms


def run(args: argparse.Namespace, method: str) -> None:
    columns = (f"{workers}/{interval}".rjust(6) for workers, interval in _WORKERS_AND_INTERVALS)
    print(f"{method}\n{'program/divisor':20}", *columns, "alarms")
    speed_ups = []
    alarms = 0
    for name in args.ordinary or PROGRAMS:
        program = PROGRAMS[name](args)
        for divisor in DIVISORS_OF_THE_RATE:
            task = _at_lower_rate(program, divisor)
            of_row, alarms_of_row = _measure(args, f"{name}/{divisor}", task, method)
            speed_ups += of_row
            alarms += alarms_of_row
    print(f"speed-up: worst {min(speed_ups):.2f}; runs with a rejection or a warning: {alarms}")
