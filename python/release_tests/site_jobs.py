"""Runs the sites of a test on loopback. Each is a job of forked processes."""

import contextlib
import datetime
import gc
import multiprocessing
import os
import pathlib
import random
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from typing import Any

import apis  # noqa: F401 (It finds `workers`.)
import torch
import torch.distributed as dist
import workers
from starling._loop import _trainings

_SECONDS = 240
_PORTS_OF_SITE = 8


def _free_ports(count: int) -> int:
    while True:
        first = random.SystemRandom().randrange(19000, 30000)  # below those that the system picks
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return first


def say(word: str) -> None:
    pathlib.Path(f"{word}.said").touch()


def is_said(word: str) -> bool:
    return os.path.exists(f"{word}.said")


def until(condition: Callable[[], Any]) -> None:
    end = time.monotonic() + _SECONDS
    while not condition():
        errors = [path.read_text() for path in sorted(pathlib.Path().glob("*.error"))]
        assert not errors and time.monotonic() < end, "\n".join(errors) or "waited in vain"
        time.sleep(0.01)


def _work(name: str, rank: int, count: int, function: Callable[[], Any]) -> None:
    os.environ.update(GLOO_SOCKET_IFNAME="lo", LOCAL_RANK=str(rank), LOCAL_WORLD_SIZE=str(count))
    gc.freeze()  # as in workers.py
    torch.set_num_threads(1)
    try:
        if workers.are_on_gpus():
            torch.cuda.set_device(rank)
        backend = "nccl" if workers.are_on_gpus() else "gloo"
        limit = datetime.timedelta(seconds=_SECONDS)
        dist.init_process_group(backend, f"file://{os.getcwd()}/{name}.store", limit, count, rank)
        result = function()
        _trainings.close_all()
        torch.save(result, f"{name}.{rank}.new")
        os.rename(f"{name}.{rank}.new", f"{name}.{rank}.result")
    except BaseException:
        if not is_said(f"{name} dies"):
            pathlib.Path(f"{name}.{rank}.new").write_text(f"{name}: {traceback.format_exc()}")
            os.rename(f"{name}.{rank}.new", f"{name}.{rank}.error")
    time.sleep(_SECONDS)  # The job's other processes may still be receiving.


class Sites:
    """Site folders in the current directory, and the jobs that were started on them."""

    def __init__(self, count: int, store: str, spare: int = 0, relay: str = "") -> None:
        self._first = _free_ports(_PORTS_OF_SITE * (count + spare))
        self._has_relay = bool(relay)
        self._jobs: dict[str, list[Any]] = {}
        command = [sys.executable, "-m", "starling", "sites", "--out=sites", f"--store={store}"]
        command += [f"--relay={relay}"] if relay else []
        subprocess.run(
            [*command, *map(self._address, range(count))], check=True, capture_output=True
        )

    def add(self, site: int) -> None:
        """Writes the folder of the next spare site."""
        command = [sys.executable, "-m", "starling", "sites", "--out=sites", "--add"]
        subprocess.run([*command, self._address(site)], check=True, capture_output=True)

    def _address(self, site: int) -> str:
        if self._has_relay:
            return f"lab{site}"
        return f"127.0.0.1:{self._first + _PORTS_OF_SITE * site}"

    def folder(self, site: int) -> str:
        return "sites/" + self._address(site).replace(":", "_")

    def status(self, *flags: str) -> str:
        command = [sys.executable, "-m", "starling", "status", f"--site={self.folder(0)}", *flags]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout

    def start(self, name: str, processes: int, function: Callable[[], Any]) -> None:
        fork = multiprocessing.get_context("fork")
        self._jobs[name] = [
            fork.Process(target=_work, args=(name, rank, processes, function))
            for rank in range(processes)
        ]
        for process in self._jobs[name]:
            process.start()

    def signal(self, name: str, number: int) -> None:
        """Only the job's first process gets it."""
        os.kill(self._jobs[name][0].pid, number)

    def kill(self, name: str) -> None:
        for process in self._jobs[name]:
            process.kill()
        for process in self._jobs.pop(name):
            process.join()

    def results(self, name: str) -> list[Any]:
        """Waits for a job's end, and returns what its function has returned in each process."""
        paths = [f"{name}.{rank}.result" for rank in range(len(self._jobs[name]))]
        until(lambda: all(map(os.path.exists, paths)))
        self.kill(name)
        return [torch.load(path, weights_only=False) for path in paths]

    def close(self) -> None:
        for name in list(self._jobs):
            self.kill(name)


@contextlib.contextmanager
def sites(count: int, store: str = "./store", spare: int = 0, relay: str = "") -> Iterator[Sites]:
    before = os.getcwd()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        try:
            with contextlib.closing(Sites(count, store, spare, relay)) as made:
                yield made
        finally:
            os.chdir(before)
