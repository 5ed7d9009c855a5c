"""Runs a script as torchrun does, but in forks of this process, which has imported torch."""

import contextlib
import gc
import io
import multiprocessing
import multiprocessing.connection
import os
import runpy
import socket
import sys
import time
from pathlib import Path
from typing import Any

import torch
from starling._loop import _trainings

_SECONDS = 600


def as_main(arguments: list[str], **replaced: Any) -> str:
    """Runs a script in this process, and returns what it prints."""
    sys.argv = arguments
    sys.path.insert(0, os.path.dirname(os.path.abspath(arguments[0])))
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        try:
            runpy.run_path(arguments[0], replaced, "__main__")
        except SystemExit as end:
            if end.code:
                raise
    return printed.getvalue()


def run(processes: int, script: str | Path, *flags: str, folder: str = ".") -> str:
    """Returns what rank 0 prints. All ranks work in `folder`, and must end well."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port, count = str(free.getsockname()[1]), str(processes)
    fork = multiprocessing.get_context("fork")
    all_done = fork.Barrier(processes)

    def work(rank: str) -> None:
        gc.freeze()  # as in workers.py
        os.chdir(folder)
        os.environ.update(MASTER_ADDR="127.0.0.1", MASTER_PORT=port, GLOO_SOCKET_IFNAME="lo")
        os.environ.update(WORLD_SIZE=count, LOCAL_WORLD_SIZE=count, RANK=rank, LOCAL_RANK=rank)
        os.environ["OMP_NUM_THREADS"] = "1"
        torch.set_num_threads(1)
        Path(f"{rank}.out").write_text(as_main([str(script), *flags]))
        _trainings.close_all()  # A forked process runs no atexit functions.
        all_done.wait()  # Peers may still be receiving.

    ranks = [fork.Process(target=work, args=(str(rank),)) for rank in range(processes)]
    for process in ranks:
        process.start()
    end = time.monotonic() + _SECONDS
    while not any(process.exitcode for process in ranks) and time.monotonic() < end:
        running = [process.sentinel for process in ranks if process.is_alive()]
        if not running:
            break
        multiprocessing.connection.wait(running, end - time.monotonic())
    for process in ranks:
        process.kill()
        process.join()
    codes = [process.exitcode for process in ranks]
    assert codes == [0] * processes, f"the ranks of {script} ended with {codes}"
    return Path(folder, "0.out").read_text()
