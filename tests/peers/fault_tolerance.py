"""Measures what a failure costs the survivors, in Starling's own loop and in torchft.

    PYTHON -m tests.peers.fault_tolerance      # as root, on a quiet machine

Three replicas of one process train 263,000 parameters on loopback. A forward pass sleeps for 30 ms,
DiLoCo mixes every 20 steps, and two replicas are enough. Replica 2 fails, and replica 1 is
measured. The stall is its longest step after the event, less a usual one.
"""

import argparse
import ctypes
import json
import multiprocessing
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.netcluster import sites

ROWS = [
    ("diloco", "kill inside"),
    ("diloco", "kill between"),
    ("allreduce", "kill inside"),
    ("gossip", "kill inside"),
    ("diloco", "freeze"),
    ("diloco", "return"),
]
LIBRARIES = ["starling", "torchft", "torchft, 1 s"]  # the last with that heartbeat and join timeout
PATIENCE_SECONDS = 200


def trial(library: str, method: str, event: str) -> tuple[int, float, float]:
    """Returns the steps lost, the stall, and the mean step."""
    from tests.peers import replicas

    fork, started = multiprocessing.get_context("fork"), []

    def start(function: Callable[..., None], *arguments: Any) -> None:
        started.append(fork.Process(target=function, args=arguments))
        started[-1].start()

    def log() -> list[tuple[float, int]]:
        lines = Path("1.log").read_text().split("\n")[:-1] if os.path.exists("1.log") else []
        return [json.loads(line) for line in lines]

    def go_on(steps: int, after: str) -> None:
        assert sites.wait_until(lambda: os.path.exists(after), PATIENCE_SECONDS), f"no {after}"
        goal = len(log()) + steps
        assert sites.wait_until(lambda: len(log()) >= goal, PATIENCE_SECONDS), "no progress"

    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        try:
            if library == "starling":
                command = [sys.executable, "-m", "starling", "sites", "--out=.", "--store=embedded"]
                subprocess.run([*command, *replicas.ADDRESSES], check=True, capture_output=True)
                serve = [*command[:3], "store", f"--site={replicas.folder(0)}"]
                start(replicas.quietly, "store", os.execv, sys.executable, serve)
            elif library.startswith("torchft"):
                start(replicas.quietly, "store", replicas.lighthouse, library != "torchft")
            for rank in range(3):
                own = event if rank == 2 else ""
                start(replicas.quietly, rank, replicas.train, library, method, rank, own)
            go_on(3 * replicas.EVERY, "event")
            since = float(Path("event").read_text())
            if event == "return":
                since = time.monotonic()
                start(replicas.quietly, "again", replicas.train, library, method, 2, "has returned")
                go_on(2 * replicas.EVERY, "back")
        finally:
            for process in started:
                process.kill()
                process.join()
        rows = log()
    times = [now for now, _ in rows]
    usual = statistics.median(b - a for a, b in zip(times, times[1:], strict=False))
    longest = max(b - max(a, since) for a, b in zip(times, times[1:], strict=False))
    calm = [now for now in times if now > since][: 2 * replicas.EVERY + 1]
    first = next(i for i, now in enumerate(times) if now > since) - 1
    lost = len(rows) - 1 - first - (rows[-1][1] - rows[first][1])
    return lost, max(0, longest - usual), (calm[-1] - calm[0]) / (len(calm) - 1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trials", type=int, default=3)
    parser.add_argument("--libraries", nargs="+", default=LIBRARIES, choices=LIBRARIES)
    args = parser.parse_args()
    print("steps lost and stall, in the median trial and in the worst")
    for method, event in ROWS:
        for library in ["starling"] if method == "gossip" else args.libraries:
            lost, stalls, _ = zip(
                *(trial(library, method, event) for _ in range(args.trials)), strict=True
            )
            median = f"{statistics.median(lost):g}, {statistics.median(stalls):.2f} s"
            worst = f"{max(lost)}, {max(stalls):.2f} s"
            print(f"{method:10}{event:14}{library:14}{median:14}{worst}", flush=True)
    print("a step without failures, over that of Starling without site=")
    for method in "diloco", "allreduce", "gossip":
        names = ["without site=", *args.libraries[: 1 if method == "gossip" else 2]]
        steps = [[trial(name, method, "none")[2] for name in names] for _ in range(args.trials)]
        base, *others = map(statistics.median, zip(*steps, strict=True))
        ratios = [f"{name} {one / base:.3f}" for name, one in zip(names[1:], others, strict=True)]
        print(f"{method:10}{base * 1e3:.1f} ms; {', '.join(ratios)}", flush=True)


if __name__ == "__main__":
    sites.isolate()
    # torchft listens on all addresses, and tells its peers the machine's name.
    if socket.if_nameindex()[1:] or ctypes.CDLL(None).unshare(0x04000000):  # CLONE_NEWUTS
        sys.exit("this needs root, for namespaces of its own")
    socket.sethostname("localhost")
    main()
