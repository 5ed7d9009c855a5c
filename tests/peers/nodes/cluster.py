"""Runs a function as a job of several nodes, or as several sites, on one machine.

Each node is a network namespace with its own host name and one uplink, whose bytes the kernel
counts. The processes of a node talk over its loopback, which has no limit.
"""

import contextlib
import datetime
import gc
import itertools
import json
import os
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import torch
import torch._dynamo  # Optimizers import it, which would take each process seconds.
import torch.distributed as dist

from tests.peers.payoff import network

_FIRST_PORT = 29500
_FRAME_SECONDS = 0.002  # Larger frames cost the kernel less, but must not make the link bursty.
_SMALLEST_FRAME = 1500
_LARGEST_FRAME = 9000
_GRACE_SECONDS = 2  # for the other processes, once one has failed
_job_numbers = itertools.count()


class JobError(Exception):
    """A process has raised, or has not ended in time."""


class Outcome(NamedTuple):
    """What a job has returned and printed."""

    results: list[Any]  # by process
    log: str  # of the first one


class Cluster:
    """`nodes` of `processes` each, whose uplinks have no limit if `bytes_per_second` is None."""

    def __init__(self, nodes: int, processes: int, bytes_per_second: float | None) -> None:
        self.nodes = nodes
        self.processes = processes
        frame = _LARGEST_FRAME
        if bytes_per_second is not None:
            frame = min(max(int(_FRAME_SECONDS * bytes_per_second), _SMALLEST_FRAME), frame)
        self._network = network.Network(nodes, bytes_per_second, frame)

    def site_folders(self) -> list[str]:
        """Returns a folder of `starling sites` for each node."""
        out = f"sites{next(_job_numbers)}"
        hosts = [*map(network.address, range(self.nodes))]
        command = [sys.executable, "-m", "starling", "sites", f"--out={out}"]
        command += [f"--store=./{out}-store", *hosts]
        subprocess.run(command, check=True, capture_output=True)
        return [os.path.abspath(f"{out}/{host}") for host in hosts]

    def _environments(self, as_sites: bool, port: int) -> Iterator[tuple[int, dict[str, object]]]:
        """Yields each process's node, and the variables that torchrun would give it."""
        for node, local_rank in itertools.product(range(self.nodes), range(self.processes)):
            node_of_job = 0 if as_sites else node
            nodes_of_job = 1 if as_sites else self.nodes
            variables = {
                "RANK": node_of_job * self.processes + local_rank,
                "WORLD_SIZE": nodes_of_job * self.processes,
                "LOCAL_RANK": local_rank,
                "LOCAL_WORLD_SIZE": self.processes,
                "GROUP_RANK": node_of_job,
                "GROUP_WORLD_SIZE": nodes_of_job,
                "MASTER_ADDR": network.address(node if as_sites else 0),
                "MASTER_PORT": port,
                "GLOO_SOCKET_IFNAME": network.INTERFACE,
                "OMP_NUM_THREADS": 1,
            }
            yield node, variables

    def _run_process(
        self, node: int, variables: dict[str, object], work: Callable[[int], object], path: Path
    ) -> None:
        gc.freeze()
        # Otherwise gloo's receiving thread spins for whole time slices on a crowded machine.
        with contextlib.suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
        log = os.open(path.with_suffix(".log"), os.O_WRONLY | os.O_CREAT)
        os.dup2(log, sys.stdout.fileno())
        os.dup2(log, sys.stderr.fileno())
        try:
            self._network.enter(node)
            network.set_private_hostname(f"node{node}")
            os.environ.update({name: str(value) for name, value in variables.items()})
            torch.set_num_threads(1)
            dist.init_process_group("gloo", timeout=datetime.timedelta(minutes=10))
            report = {"result": work(node)}
        except BaseException:
            report = {"error": traceback.format_exc()}
        sys.stdout.flush()
        path.with_suffix(".partial").write_text(json.dumps(report))
        path.with_suffix(".partial").rename(path)
        signal.pause()  # Its peers may still be receiving.

    def run(self, work: Callable[[int], object], seconds: float, as_sites: bool = False) -> Outcome:
        """Calls `work` with its node's number in each process, in the working directory."""
        number = next(_job_numbers)
        paths = []
        children = []
        sys.stdout.flush()
        for node, variables in self._environments(as_sites, _FIRST_PORT + number):
            paths.append(Path(f"job{number}-{len(paths)}.json").absolute())
            child = os.fork()
            if child == 0:
                try:
                    self._run_process(node, variables, work, paths[-1])
                finally:
                    os._exit(1)
            children.append(child)
        try:
            results = _await_results(paths, seconds)
        finally:
            for child in children:
                os.kill(child, signal.SIGKILL)
                os.waitpid(child, 0)
        return Outcome(results, paths[0].with_suffix(".log").read_text())


def _await_results(paths: list[Path], seconds: float) -> list[Any]:
    deadline = time.monotonic() + seconds
    while True:
        reports = [json.loads(path.read_text()) for path in paths if path.exists()]
        errors = [report["error"] for report in reports if "error" in report]
        if errors:
            deadline = min(deadline, time.monotonic() + _GRACE_SECONDS)
        if len(reports) == len(paths) or time.monotonic() > deadline:
            break
        time.sleep(0.1)
    if errors or len(reports) < len(paths):
        raise JobError(errors[0] if errors else f"the job has not ended in {seconds:g} s")
    return [report["result"] for report in reports]
