"""Compares method="auto" with DDP and Decent-DP on scale models of jobs with several nodes.

    PYTHON -m tests.peers.nodes.node_map                        # as root, on a quiet machine
    PYTHON -m tests.peers.nodes.node_map --cells 2x8@2.2 6sites@21 --arms DDP auto gossip

A cell NxG@R is one job on N nodes of G processes, and Nsites@R has N sites of one process. A node's
uplink sends the float32 model in R steps, and @0 has no limit. The processes, the messages and the
compression are real. The model has 2 MB, and its passes sleep in place of a GPU. That leaves out a
GPU's time for compression, jitter and round trips.

No loss is measured. The expected time to a loss is a step's time over what cluster/step_speedup.h
says that it is worth, in a run of 1,024 steps. Gossip counts as the recipe with an interval of 1.

The exit code is 1 if auto misses a goal in a cell with nodes:

  exact    where DDP waits for under 5 % of its step, it has DDP's bits and 1.03 times its step time
  sooner   elsewhere its expected time to a loss is below that of every peer
  bytes    in a quantized step a node sends under twice the quantized model, and in a
           synchronization of local steps 1.5 two-bit models for each other node, plus headers
"""

import argparse
import dataclasses
import functools
import hashlib
import itertools
import math
import os
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import starling
import torch
import torch.distributed as dist
from starling import _engine
from starling._auto._choice import LocalSteps, Measurement, ModelSize
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import bf16_compress_hook

from tests.peers.nodes import sleeping_net
from tests.peers.nodes.cluster import Cluster, JobError
from tests.peers.payoff import network

CELLS = {
    "1x4@0": "one machine",
    "2x4@0.05": "1 B parameters, steps of 3 s, 200 Gbit/s",
    "2x4@0.4": "1 B parameters, steps of 3 s, 25 Gbit/s",
    "4x2@0.9": "GPT-2, steps of 178 ms, 25 Gbit/s",
    "2x4@2.2": "GPT-2, steps of 178 ms, 10 Gbit/s",
    "2x4@10.7": "1 B parameters, steps of 3 s, 1 Gbit/s",
    "4x1@2": "many nodes",
    "8x1@2": "many nodes",
    "16x1@2": "many nodes",
}
PEERS = ["DDP", "DDP bf16", "Decent-DP"]

_BUCKET_MB = 0.25
_MODEL_BYTES = 4 * sleeping_net.PARAMETERS
_BITS_OF_SCALE = 0.25  # for each quantized parameter
_TWO_BIT_MODEL_BYTES = sleeping_net.PARAMETERS * (2 + _BITS_OF_SCALE) / 8
_MODELS_PER_PEER = 1.5
_MODELS_OF_HEADERS = 3  # The scale model's messages are tiny, so their headers weigh a lot.
_MOST_QUANTIZED_MODELS = 2.5  # with the headers
_HIDDEN_WAIT = 0.05
_MOST_EXACT_RATIO = 1.03
_COMPARED_STEPS = 4  # after which all arms have made the same steps
_STEPS_UNTIL_CHOSEN = 20
_TIMED_STEPS = 24


class Cell(NamedTuple):
    """A job's shape and its link."""

    nodes: int
    processes: int
    has_sites: bool
    steps_to_send: float

    @classmethod
    def parse(cls, text: str) -> "Cell":
        match = re.fullmatch(r"(\d+)(?:x(\d+)|sites)@([\d.]+)", text)
        if match is None:
            sys.exit(f"a cell is NxG@R or Nsites@R, not {text}")
        return cls(int(match[1]), int(match[2] or 1), match[2] is None, float(match[3]))


class Row(NamedTuple):
    """An arm's figures over whole intervals, after its start."""

    seconds: float  # of a step
    bytes_per_step: float  # that a node sends
    choice: dict[str, Any]  # the last entry of auto's history
    digest: str  # of the weights after _COMPARED_STEPS

    @property
    def interval(self) -> int:
        return int(self.choice.get("every_steps", 1))

    @property
    def makes_local_steps(self) -> bool:
        return self.choice.get("delay", 0) > 0

    @property
    def bits(self) -> int:
        return int(self.choice.get("bits", 0))

    @property
    def quantized_models(self) -> float:
        return self.bytes_per_step / (sleeping_net.PARAMETERS * (self.bits + _BITS_OF_SCALE) / 8)

    @property
    def two_bit_models(self) -> float:
        return self.bytes_per_step * self.interval / _TWO_BIT_MODEL_BYTES


def _adamw(parameters: Any) -> torch.optim.Optimizer:
    return torch.optim.AdamW(parameters, 1e-3)


def _ddp(net: torch.nn.Module, sends_bfloat16: bool = False) -> torch.nn.Module:
    options = {"bucket_cap_mb": _BUCKET_MB, "gradient_as_bucket_view": True}
    model = torch.nn.parallel.DistributedDataParallel(net, **options)
    if sends_bfloat16:  # The hook's own name would make DDP ask for NCCL.
        model.register_comm_hook(None, lambda state, bucket: bf16_compress_hook(state, bucket))
    return model


def _decent_dp(net: torch.nn.Module) -> Any:
    from decent_dp.ddp import DecentralizedDataParallel

    nodes = int(os.environ["GROUP_WORLD_SIZE"])
    topology = "alternating-exp-ring" if nodes < dist.get_world_size() else "one-peer-exp"
    if nodes == 1 or nodes.bit_count() > 1:
        topology = "complete"
    return DecentralizedDataParallel(
        net,
        lambda named: _adamw([parameter for _, parameter in named]),
        topology=topology,
        bucket_size_in_mb=_BUCKET_MB,
    )


def _ours(method: str, **fixed: Any) -> Callable[..., torch.nn.Module]:
    return functools.partial(starling.DataParallel, method=method, **fixed)


ARMS: dict[str, Callable[..., Any]] = {
    "alone": lambda net: net,
    "DDP": _ddp,
    "DDP bf16": functools.partial(_ddp, sends_bfloat16=True),
    "Decent-DP": _decent_dp,
    "gossip": _ours(
        "methods/gossip", set={"topology.name": "alternating_exp_ring"}, bucket_cap_mb=_BUCKET_MB
    ),
    "auto": _ours("auto", local_steps=True, bucket_cap_mb=_BUCKET_MB),
    "auto process": _ours("auto", group="process"),
    "auto node": _ours("auto", group="node"),
}


def _last_choice(model: object) -> dict[str, Any]:
    choices: list[dict[str, Any]] = getattr(model, "history", {}).get("choice", [{}])
    return choices[-1]


def _digest(net: torch.nn.Module) -> str:
    weights = torch.cat([parameter.detach().flatten() for parameter in net.parameters()])
    return hashlib.sha256(weights.numpy().tobytes()).hexdigest()


def _train(arm: str, cell: Cell, step_seconds: float, folders: list[str], node: int) -> Row:
    net = sleeping_net.SleepingNet(step_seconds)
    options = {"site": folders[node], "set": {"min_workers": len(folders)}} if folders else {}
    model = ARMS[arm](net, **options)
    optimizer = None if arm == "Decent-DP" else _adamw(model.parameters())
    first = _STEPS_UNTIL_CHOSEN if arm.startswith("auto") else _COMPARED_STEPS
    is_slow = arm in PEERS and cell.steps_to_send > 4
    last = math.inf
    for step in model.steps(10_000) if folders else itertools.count():
        if step == _COMPARED_STEPS:
            digest = _digest(net)
        if step == first:
            choice = _last_choice(model)
            interval = choice.get("every_steps", 1)
            last = first + (2 if is_slow else interval * math.ceil(_TIMED_STEPS / interval))
            begin = time.monotonic()
            earlier_bytes = network.bytes_sent()
        if step == last:
            break
        model(sleeping_net.batch(step, node)).backward()
        if optimizer:
            optimizer.step()
            optimizer.zero_grad()
    seconds = time.monotonic() - begin
    sent = network.bytes_sent() - earlier_bytes
    return Row(seconds / (last - first), sent / (last - first), choice, digest)


def _measure(cluster: Cluster, arm: str, cell: Cell, args: argparse.Namespace) -> Row:
    folders = cluster.site_folders() if cell.has_sites and arm == "auto" else []
    work = functools.partial(_train, arm, cell, args.step, folders)
    outcome = cluster.run(work, seconds=750 * args.step, as_sites=bool(folders))
    rows = [Row(*result) for result in outcome.results]
    if args.verbose:
        for message in re.findall(r"starling: auto.*", outcome.log):
            print(message)
    return rows[0]._replace(
        seconds=statistics.mean(row.seconds for row in rows),
        bytes_per_step=statistics.mean(row.bytes_per_step for row in rows),
    )


def _free_job(workers: int) -> Measurement:
    """Its steps take equally long and its link no time, so a speed-up is the worth of a step."""
    return Measurement(workers * [1.0], workers * [False], list(range(workers)), 0, 0, 0)


def _worth_of_all_reduce(processes: int) -> float:
    return _engine.all_reduce_candidate().predict(_free_job(processes)).speedup


def _worth_of_bits(bits: int, cell: Cell) -> float:
    nodes = [node for node in range(cell.nodes) for _ in range(cell.processes)]
    job = dataclasses.replace(_free_job(len(nodes)), node=nodes)
    model = ModelSize(sleeping_net.PARAMETERS, 4, _TWO_BIT_MODEL_BYTES / 1e6, on_gpu=False)
    candidates = _engine.candidates_of_auto(job, model, LocalSteps(fragments=16))
    predictions = (candidate.predict(job) for candidate in candidates)
    return next(one.speedup * one.step_ms for one in predictions if one.bits == bits)


def _worth_of_local_steps(workers: int, interval: int, delay: int) -> float:
    recipe = LocalSteps(fragments=16)
    all_steps = workers * [_engine.IDLE_PERIOD]
    return _engine.predict_interval(_free_job(workers), recipe, interval, delay, all_steps).speedup


def _time_to_loss(arm: str, row: Row, cell: Cell) -> float:
    processes = cell.nodes * cell.processes
    if arm == "alone":
        return row.seconds
    if arm in ("Decent-DP", "gossip"):
        return row.seconds / _worth_of_local_steps(processes, 1, 1)
    if row.bits:
        return row.seconds / _worth_of_bits(row.bits, cell)
    if not row.makes_local_steps:
        return row.seconds / _worth_of_all_reduce(processes)
    workers = processes if arm == "auto process" else cell.nodes
    worth = _worth_of_local_steps(workers, row.interval, row.choice["delay"])
    return row.seconds / (worth * _worth_of_all_reduce(processes // workers))


def _print_row(arm: str, rows: dict[str, Row], cell: Cell) -> None:
    row = rows[arm]
    speedup = rows["alone"].seconds / _time_to_loss(arm, row, cell)
    note = ""
    if row.makes_local_steps:
        note = f"interval {row.interval}, {row.two_bit_models:.1f} two-bit models in each"
    elif row.bits:
        note = f"{row.bits} bits, {row.quantized_models:.2f} quantized models in each step"
    elif row.choice.get("precision"):
        note = "bfloat16"
    elif arm != "DDP" and "DDP" in rows and row.digest == rows["DDP"].digest:
        note = "DDP's bits"
    models = row.bytes_per_step / _MODEL_BYTES
    print(f"  {arm:13}{1e3 * row.seconds:8.1f}{speedup:10.2f}{models:13.3f}  {note}")


def _missed_goals(rows: dict[str, Row], cell: Cell) -> list[str]:
    auto = rows["auto"]
    missed = []
    if "DDP" in rows and rows["alone"].seconds > (1 - _HIDDEN_WAIT) * rows["DDP"].seconds:
        is_exact = auto.digest == rows["DDP"].digest and auto.choice["at_step"] == 0
        if not is_exact or auto.seconds > _MOST_EXACT_RATIO * rows["DDP"].seconds:
            missed.append("exact")
    else:
        own = _time_to_loss("auto", auto, cell)
        peers = [peer for peer in PEERS if peer in rows]
        missed += [f"sooner than {p}" for p in peers if own >= _time_to_loss(p, rows[p], cell)]
    most_models = _MODELS_PER_PEER * (cell.nodes - 1) + _MODELS_OF_HEADERS
    if auto.makes_local_steps and auto.two_bit_models > most_models:
        missed.append("bytes")
    if auto.bits and auto.quantized_models > _MOST_QUANTIZED_MODELS:
        missed.append("bytes")
    return missed


def _run_cell(name: str, args: argparse.Namespace) -> list[str]:
    """Prints the cell's rows, and returns the goals that it misses."""
    cell = Cell.parse(name)
    rate = _MODEL_BYTES / (cell.steps_to_send * args.step) if cell.steps_to_send else None
    cluster = Cluster(cell.nodes, cell.processes, rate)
    print(f"\n{name}  {CELLS.get(name, '')}")
    print(f"  {'':13} ms/step  speed-up  models/step")
    rows = {}
    for arm in ["alone", *args.arms]:
        try:
            rows[arm] = _measure(cluster, arm, cell, args)
        except JobError as error:
            print(f"  {arm:13}{str(error).strip().splitlines()[-1]}")
        else:
            _print_row(arm, rows, cell)
    if "auto" not in args.arms or cell.has_sites:
        return []
    return [
        f"{name} {goal}" for goal in (_missed_goals(rows, cell) if "auto" in rows else ["runs"])
    ]


def main() -> bool:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--cells", nargs="+", default=list(CELLS))
    parser.add_argument("--arms", nargs="+", default=[*PEERS, "auto"], choices=list(ARMS))
    parser.add_argument("--step", type=float, default=0.2, help="the seconds of both passes")
    parser.add_argument("--verbose", action="store_true", help="also prints auto's messages")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ["XDG_CACHE_HOME"] = folder
        missed = [goal for name in args.cells for goal in _run_cell(name, args)]
    print("\nMissed goals:", ", ".join(missed) or "none")
    return not missed


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
