"""Carries out runs in two forked processes, each on its own core and emulated host."""

import contextlib
import functools
import os
import tempfile
import time
from collections.abc import Callable
from multiprocessing.synchronize import Barrier
from pathlib import Path
from typing import Any, NamedTuple

import torch
import torch.distributed as dist

from tests.peers.link_speed import core_probe, torchft_arm
from tests.peers.link_speed.arms import ARMS
from tests.peers.link_speed.llama import ShardedLlama
from tests.peers.link_speed.results import AUTO, CLUSTER, SITES, TORCHFT, Json, Outcome, Run
from tests.peers.link_speed.two_hosts import TwoHosts
from tests.peers.link_speed.worker import Worker
from tests.peers.payoff.network import INTERFACE, address, set_private_hostname
from tests.peers.payoff.sites import FORK, Sites
from tests.peers.payoff.training import Task

_MASTER_PORT = 29500
_POLL_SECONDS = 0.2


class _WorkerReport(NamedTuple):
    """What a process hands back for one run."""

    measurements: Json
    settings: Json
    loss: float | None
    probe_windows: list[float]


class _ProcessResults(NamedTuple):
    """What the two processes have returned, and what the first has printed."""

    values: list[Any]
    log: str


def _join_job(rank: int) -> None:
    """Sets the variables that torchrun gives the one process of a node."""
    variables = {
        "RANK": rank,
        "WORLD_SIZE": 2,
        "LOCAL_RANK": 0,
        "LOCAL_WORLD_SIZE": 1,
        "GROUP_RANK": rank,
        "GROUP_WORLD_SIZE": 2,
        "MASTER_ADDR": address(0),
        "MASTER_PORT": _MASTER_PORT,
    }
    os.environ.update({name: str(value) for name, value in variables.items()})
    dist.init_process_group("gloo")


def _has_batch_policy(worker: Worker) -> bool:
    """Under HSDP auto sends through the script's own group, so all arms are started alike."""
    return ARMS[worker.run.arm].has_batch_policy or isinstance(worker.task, ShardedLlama)


def _prepare_host(worker: Worker) -> None:
    """Does the part of a launcher, which precedes the clock."""
    run = worker.run
    assert run.link is not None
    if _has_batch_policy(worker):
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    os.environ["GLOO_SOCKET_IFNAME"] = INTERFACE
    set_private_hostname(address(worker.rank))  # torchft tells its peers to connect to that name.
    if run.link.layout == CLUSTER:
        _join_job(worker.rank)
    elif run.arm == AUTO:
        dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    elif run.arm == TORCHFT and worker.rank == 0:
        worker.kept_open.append(torchft_arm.start_lighthouse())


def _train(worker: Worker, both_ended: Barrier | None = None) -> _WorkerReport:
    worker.start_clock()
    ARMS[worker.run.arm].train(worker)
    measurements = worker.stop_clock()
    if both_ended is not None:
        both_ended.wait()  # The test would otherwise slow down this worker's last messages.
    has_loss = worker.rank == 0 and not worker.run.only_timed
    settings = worker.settings
    if worker.run.link is not None and _has_batch_policy(worker):
        settings = {**settings, "scheduling policy": "batch"}
    loss = worker.test_loss() if has_loss else None
    return _WorkerReport(
        measurements, settings, loss, worker.probe.window_seconds(worker.run.steps)
    )


def _outcome(reports: list[_WorkerReport], log: str = "", **details: object) -> Outcome:
    workers = [report.measurements for report in reports]
    return Outcome(
        seconds=max(worker["seconds"] for worker in workers),
        step_seconds=max(worker["step_seconds"] for worker in workers),
        probe_seconds=core_probe.seconds_on_slower_core([one.probe_windows for one in reports]),
        loss=reports[0].loss,
        messages=[line for line in log.splitlines() if "starling:" in line],
        settings=reports[0].settings,
        details={"workers": workers, **details},
    )


def _run_on_core(work: Callable[[int], object], rank: int) -> object:
    core = sorted(os.sched_getaffinity(0))[rank]
    os.sched_setaffinity(0, {core})
    # After a fork torch rebuilds its thread pool, and aborts if autograd's threads race to do so.
    torch.set_num_threads(1)
    return work(rank)


def _run_processes(
    work: Callable[[int], object],
    hosts: TwoHosts,
    timeout_seconds: float,
    needs_site_folders: bool = False,
) -> _ProcessResults:
    """Calls `work` with each rank. It raises RunFailed if a process fails or times out."""
    with contextlib.ExitStack() as stack:
        stack.callback(hosts.close)
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="link_speed"))
        sites = Sites(hosts, Path(folder), timeout_seconds)
        stack.callback(sites.close)
        if needs_site_folders:
            sites.write_site_folders(2)
        for rank in range(2):
            sites.start(rank, functools.partial(_run_on_core, work, rank))
        while not sites.have_ended(2):
            sites.check_alive()
            time.sleep(_POLL_SECONDS)
        return _ProcessResults([sites.result(rank) for rank in range(2)], sites.log(0))


def run_side_by_side(task: Task, runs: list[Run], timeout_seconds: float) -> dict[Run, Outcome]:
    """Divides runs of one worker between the cores, so that both are busy, as with two workers."""
    queues: list[list[Run]] = [[], []]
    for run in sorted(runs, key=lambda run: run.steps, reverse=True):
        shorter = min(queues, key=lambda queue: sum(queued.steps for queued in queue))
        shorter.append(run)

    def work(core: int) -> dict[Run, Outcome]:
        return {run: _outcome([_train(Worker(task, run, rank=0))]) for run in queues[core]}

    first, second = _run_processes(work, TwoHosts(None, 0), timeout_seconds).values
    return first | second


def run_two_workers(
    task: Task, run: Run, step_seconds: float, model_bytes: int, timeout_seconds: float
) -> Outcome:
    """One worker's step time and the model's size decide the link's rate."""
    link = run.link
    assert link is not None
    send_seconds = link.send_steps * step_seconds
    bytes_per_second = model_bytes / send_seconds if send_seconds else None
    hosts = TwoHosts(bytes_per_second, link.round_trip_steps * step_seconds)
    barrier = FORK.Barrier(2)
    workers = []  # They outlive `work`, since each may hold what the other process still needs.

    def work(rank: int) -> _WorkerReport:
        worker = Worker(task, run, rank)
        workers.append(worker)
        _prepare_host(worker)
        barrier.wait()
        return _train(worker, both_ended=barrier)

    needs_site_folders = run.arm == AUTO and link.layout == SITES
    before = time.process_time()
    reports, log = _run_processes(work, hosts, timeout_seconds, needs_site_folders)
    return _outcome(reports, log, emulation_seconds=time.process_time() - before)
