"""Measures the processor time and the peak memory of commands, and of code in forked jobs."""

import contextlib
import ctypes
import faulthandler
import gc
import os
import pickle
import subprocess
import sys
import tempfile
import time
import traceback
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import torch.distributed as dist

from tests.peers.breadth.table import Cost

_TIMEOUT_SECONDS = 120
# A child of this large process would inherit its peak memory, so a small one starts the commands.
_STARTER = """
import os, signal, sys
signal.alarm(int(sys.argv[1]))
_, status, usage = os.wait4(os.posix_spawnp(sys.argv[2], sys.argv[2:], os.environ), 0)
with open("cost", "w") as file:
    print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024, file=file)
sys.exit(status != 0)
"""

Costs = dict[str, Cost]


class RowFailed(Exception):
    """A command or a job has ended with an error."""


class Programs(NamedTuple):
    """The command `starling`, for rows that need none of its optional parts and for the others."""

    base: str
    with_parts: str


def command(*words: object) -> Cost:
    starter = [sys.executable, "-S", "-c", _STARTER, str(_TIMEOUT_SECONDS)]
    ended = subprocess.run(
        [*starter, *map(str, words)], capture_output=True, text=True, check=False
    )
    if ended.returncode != 0:
        raise RowFailed((ended.stdout + ended.stderr)[-800:])
    return Cost(*map(float, Path("cost").read_text().split()))


def script(code: str) -> Cost:
    return command(sys.executable, "-c", code)


def overrides(*assignments: str) -> list[str]:
    return [f"--set={assignment}" for assignment in assignments]


def _mebibytes(key: str) -> float:
    lines = Path("/proc/self/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(key)) / 1024


class Meter:
    """Collects the costs of one process, with all of its threads."""

    def __init__(self) -> None:
        self.costs: Costs = {}

    @contextlib.contextmanager
    def measure(self, name: str, calls: int = 1) -> Iterator[None]:
        """Notes the time for each of the `calls` inside, and the memory that they add."""
        ctypes.CDLL(None).malloc_trim(0)
        Path("/proc/self/clear_refs").write_text("5")  # resets the peak
        resident = _mebibytes("VmRSS")
        began = time.process_time()
        yield
        self.costs[name] = Cost(
            (time.process_time() - began) / calls, _mebibytes("VmHWM") - resident
        )


def _as_rank(rank: int, processes: int, work: Callable[[Meter], None]) -> None:
    gc.freeze()
    faulthandler.dump_traceback_later(_TIMEOUT_SECONDS, exit=True)
    warnings.simplefilter("ignore")
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))  # Otherwise gloo's threads spin.
    log = os.open(f"log{rank}", os.O_WRONLY | os.O_CREAT)
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.environ.update(RANK=str(rank), WORLD_SIZE=str(processes), LOCAL_RANK="0")
    os.environ.update(GROUP_RANK=str(rank), LOCAL_WORLD_SIZE="1")  # Each process is a node.
    os.environ.update(MASTER_ADDR="127.0.0.1", MASTER_PORT="1", TORCHELASTIC_RUN_ID="breadth")
    meter = Meter()
    work(meter)
    Path(f"costs{rank}").write_bytes(pickle.dumps(meter.costs))
    if dist.is_initialized():
        dist.barrier()


def forked(processes: int, work: Callable[[Meter], None]) -> Costs:
    """Runs `work` in processes that share a new folder, and returns what the first has measured."""
    with tempfile.TemporaryDirectory(dir=".") as name:
        folder = Path(name).absolute()
        children = []
        for rank in range(processes):
            if child := os.fork():
                children.append(child)
                continue
            try:
                os.chdir(folder)
                _as_rank(rank, processes, work)
            except BaseException:
                traceback.print_exc()
            finally:
                sys.stderr.flush()
                os._exit(0)
        for child in children:
            os.waitpid(child, 0)
        if not (folder / "costs0").exists():
            raise RowFailed("".join(log.read_text()[-1500:] for log in sorted(folder.glob("log*"))))
        costs: Costs = pickle.loads((folder / "costs0").read_bytes())
        return costs


def job(work: Callable[[Meter], None], processes: int = 2) -> Costs:
    """As `forked`, with a process group."""

    def connected(meter: Meter) -> None:
        rank = int(os.environ["RANK"])
        store = f"file://{Path.cwd()}/group"
        dist.init_process_group("gloo", store, rank=rank, world_size=processes)
        work(meter)

    return forked(processes, connected)


def call(function: Callable[[], Any]) -> Cost:
    def work(meter: Meter) -> None:
        with meter.measure("call"):
            function()

    return forked(1, work)["call"]
