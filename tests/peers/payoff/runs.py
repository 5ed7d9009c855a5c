"""Trains runs with workers on loopback, and keeps their results in a file of JSON lines."""

import json
import os
import tempfile
import time
import warnings
from pathlib import Path
from typing import Any, NamedTuple

import torch
import torch.distributed as dist

from tests.peers.payoff.training import Method, Task, evaluate, train

BASELINES = ("alone", "allreduce")


class Run(NamedTuple):
    """The key of a result."""

    task: str
    workers: int
    interval: int
    method: str
    seed: int

    @property
    def processes(self) -> int:
        return 1 if self.method in BASELINES else self.workers


class Cell(NamedTuple):
    """The conditions under which methods are compared."""

    task: str
    workers: int
    interval: int

    def run(self, method: str, seed: int) -> Run:
        workers = 1 if method == "alone" else self.workers
        interval = 1 if method in BASELINES else self.interval
        return Run(self.task, workers, interval, method, seed)


def _parse_method(run: Run) -> Method:
    """Reads a recipe or a file, and then any number of ",path=value"."""
    recipe, *assignments = run.method.split(",")
    overrides: dict[str, Any] = {"mixing.every_steps": run.interval}
    for assignment in assignments:
        path, value = assignment.split("=")
        overrides[path] = value if value.isidentifier() else json.loads(value)
    return recipe, overrides


def read_records(path: Path) -> dict[Run, dict[str, Any]]:
    lines = path.read_text().splitlines() if path.exists() else []
    return {Run(*record["run"]): record for record in map(json.loads, lines)}


def _measure(task: Task, run: Run, rank: int) -> dict[str, Any]:
    """Trains, and returns the figures in rank 0. Traffic is relative to all-reduce's."""
    begin = time.process_time()
    lr = task.rates[run.workers]
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        if run.method in BASELINES:
            net, costs = train(task, lr, run.seed, range(run.workers))
        else:
            net, costs = train(task, lr, run.seed, [rank], _parse_method(run))
    alarms = [None] * run.processes
    dist.all_gather_object(alarms, (costs.rejections, [str(one.message) for one in caught]))
    rejections, texts = zip(*alarms, strict=True)
    if rank != 0:
        return {}
    if any(rejections):
        print(f"in {run}, the workers were rejected {rejections} times", flush=True)
    weights = sum(tensor.numel() for tensor in net.parameters() if tensor.requires_grad)
    allreduce_bytes = 8 * (run.workers - 1) / run.workers * task.steps * weights
    return {
        "loss": float(f"{evaluate(task, net):.6g}"),
        "traffic": round(costs.bytes_sent / (allreduce_bytes or 1), 8),
        "seconds": round(run.processes * (time.process_time() - begin), 1),
        "rejections": sum(rejections),
        "warnings": sorted(set().union(*texts)),
    }


def _work(rank: int, store: str, tasks: dict[str, Task], runs: list[Run], path: Path) -> None:
    # With more workers than cores, a thread of gloo that preempts others only spins.
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    dist.init_process_group("gloo", store, rank=rank, world_size=runs[0].processes)
    for run in runs:
        figures = _measure(tasks[run.task], run, rank)
        if rank == 0:
            with path.open("a") as file:
                print(json.dumps({"run": run, **figures}), file=file)
    dist.destroy_process_group()


def train_missing(
    tasks: dict[str, Task], cells: list[Cell], methods: list[str], seeds: list[int], path: Path
) -> None:
    """Adds the runs that the file lacks. `methods` may hold BASELINES."""
    known = read_records(path)
    wanted = [cell.run(name, seed) for seed in seeds for name in methods for cell in cells]
    missing = [run for run in dict.fromkeys(wanted) if run not in known]
    for processes in sorted({run.processes for run in missing}):
        runs = [run for run in missing if run.processes == processes]
        with tempfile.TemporaryDirectory() as folder:
            arguments = (f"file://{folder}/store", tasks, runs, path)
            torch.multiprocessing.start_processes(_work, arguments, processes, start_method="fork")
