"""Runs the processes of emulated sites, and collects their results."""

import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

from tests.peers.payoff.network import address

FORK = multiprocessing.get_context("fork")


class RunFailed(Exception):
    """A run has given no usable result."""


class Hosts(Protocol):
    """Emulated hosts, one for each site."""

    def enter(self, site: int) -> None:
        """Moves the calling thread to that site's host."""


def site_folder(site: int) -> str:
    """Returns DataParallel's `site` for a process that `Sites` has started."""
    return f"sites/{address(site)}"


class Sites:
    """The forked processes of one run. They stay up until `close`, since peers may need them."""

    def __init__(self, network: Hosts, folder: Path, timeout_seconds: float) -> None:
        self._network = network
        self._folder = folder
        self._timeout_seconds = timeout_seconds
        self._processes = []

    def write_site_folders(self, count: int) -> None:
        """Sets up a run of Starling with two sites, and adds the others."""
        self._starling_sites("--store=./store", address(0), address(1))
        for site in range(2, count):
            self._starling_sites("--add", address(site))

    def _starling_sites(self, *arguments: str) -> None:
        command = [sys.executable, "-m", "starling", "sites", "--out=sites", *arguments]
        subprocess.run(command, cwd=self._folder, check=True, stdout=subprocess.DEVNULL)

    def start(self, site: int, work: Callable[[], Any]) -> None:
        """Starts a process. What `work` returns is the site's result, unless it is None."""
        process = FORK.Process(target=self._run, args=(site, work))
        process.start()
        self._processes.append((site, process))

    def _run(self, site: int, work: Callable[[], Any]) -> None:
        os.chdir(self._folder)
        os.environ["XDG_CACHE_HOME"] = str(self._folder)
        log = os.open(f"{site}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        os.dup2(log, 1)
        os.dup2(log, 2)
        signal.alarm(round(self._timeout_seconds))
        self._network.enter(site)
        result = work()
        signal.alarm(round(self._timeout_seconds))  # so that a stuck peer is the first to end
        if result is not None:
            partial = Path(f"{site}.part")
            partial.write_bytes(pickle.dumps(result))
            partial.rename(f"{site}.result")
        signal.pause()

    def have_ended(self, count: int) -> bool:
        """Returns whether the first `count` sites have results."""
        return all((self._folder / f"{site}.result").exists() for site in range(count))

    def check_alive(self) -> None:
        for site, process in self._processes:
            if process.is_alive():
                continue
            log = self.log(site)
            if "ConfigError" in log:
                raise RunFailed(log.splitlines()[-1])
            event = "timed out" if process.exitcode == -signal.SIGALRM else "failed"
            raise RunFailed(f"site {site} has {event}:\n{log[-2500:]}")

    def log(self, site: int) -> str:
        return (self._folder / f"{site}.log").read_text().strip()

    def result(self, site: int) -> Any:
        return pickle.loads((self._folder / f"{site}.result").read_bytes())

    def close(self) -> None:
        for _, process in self._processes:
            process.kill()
        for _, process in self._processes:
            process.join()
