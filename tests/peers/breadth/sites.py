"""The row of a site that joins a run, beside a process that receives the same state over gloo."""

import os
import socket
import time
from pathlib import Path

import starling
import torch
import torch.distributed as dist

from tests.peers.breadth.measuring import Meter, Programs, command, forked, job
from tests.peers.breadth.table import Pair, Row
from tests.peers.breadth.wrapper import Wide, step

_JOINER = 2
_PAUSE_SECONDS = 0.1
_STATES = 3  # the weights, the outer model and its momentum


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def _receive_over_gloo(parameters: int, meter: Meter) -> None:
    with meter.measure("join"):
        model = torch.nn.parallel.DistributedDataParallel(Wide(parameters))
        for _ in range(_STATES - 1):
            dist.broadcast(torch.zeros(parameters), 1)
        step(model, torch.optim.AdamW(model.parameters(), fused=True))


def rows(programs: Programs) -> list[Row]:
    def join(parameters: int) -> Pair:
        folder = Path(f"sites{parameters}").absolute()
        addresses = [f"127.0.0.1:{_free_port()}" for _ in range(3)]
        command(programs.base, "sites", f"--out={folder}", "--store=./store", *addresses[:2])

        def train(site: int) -> None:
            model = starling.DataParallel(
                Wide(parameters),
                method="diloco",
                site=folder / addresses[site].replace(":", "_"),
                set={"mixing.every_steps": 2},
            )
            optimizer = torch.optim.AdamW(model.parameters(), fused=True)
            for number in model.steps(10**6):
                step(model, optimizer)
                if site == _JOINER or Path("costs0").exists():
                    return
                if (site, number) == (0, 2):
                    command(programs.base, "sites", f"--out={folder}", "--add", addresses[_JOINER])
                    Path("running").touch()
                time.sleep(_PAUSE_SECONDS)

        def work(meter: Meter) -> None:
            site = _JOINER - int(os.environ["RANK"])  # The first process is the one that counts.
            os.environ.update(RANK="0", GROUP_RANK="0", WORLD_SIZE="1")  # Each site is a job.
            dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
            while site == _JOINER and not Path("running").exists():
                time.sleep(_PAUSE_SECONDS)
            with meter.measure("join"):
                train(site)

        plain = job(lambda meter: _receive_over_gloo(parameters, meter))
        return forked(3, work)["join"], plain["join"]

    baseline = "DDP's start, and two broadcasts"
    return [Row("a site's join and first step", baseline, 1_000_000, "parameters", join)]
