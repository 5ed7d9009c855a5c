"""The processes of fault_tolerance.py."""

import itertools
import json
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import starling
import torch
import torch._dynamo
import torch.distributed as dist
import torchft
from torchft._torchft import LighthouseServer
from torchft.local_sgd import DiLoCo

EVERY, STEP_SECONDS, GRACE_SECONDS = 20, 0.03, 1
ADDRESSES = [f"127.0.0.1:{7000 + 10 * rank}" for rank in range(3)]
_LIGHTHOUSE = "127.0.0.1:7100"
_METHODS = {
    "diloco": {"algorithm": "diloco", "mixing": {"every_steps": EVERY}},
    "allreduce": {"algorithm": "allreduce"},
    "gossip": {"algorithm": "gossip", "topology": "ring"},
}


def folder(rank: int) -> str:
    return ADDRESSES[rank].replace(":", "_")


def quietly(name: object, function: Callable[..., None], *arguments: Any) -> None:
    for stream in 1, 2:
        os.dup2(os.open(f"{name}.output", os.O_WRONLY | os.O_CREAT | os.O_APPEND), stream)
    function(*arguments)


def lighthouse(is_quick: bool) -> None:
    # The slow values are the defaults of the program torchft_lighthouse.
    heartbeat, join = (1000, 1000 * GRACE_SECONDS) if is_quick else (5000, 60_000)
    options = {"heartbeat_timeout_ms": heartbeat, "join_timeout_ms": join}
    server = LighthouseServer(_LIGHTHOUSE, min_replicas=2, **options)  # noqa: F841
    signal.pause()


def _happen(number: int | None) -> None:
    Path("new").write_text(repr(time.monotonic()))
    os.rename("new", "event")
    if number is not None:
        os.kill(os.getpid(), number)


class _Model(torch.nn.Linear):
    def forward(self, x: torch.Tensor) -> torch.Tensor:
        time.sleep(STEP_SECONDS)  # as a host that waits for its GPU
        return super().forward(x).square().mean()


class _Replica:
    """Its loops yield the steps that count so far, and the replicas that make the last one."""

    def __init__(self, method: str, rank: int) -> None:
        torch.manual_seed(0)
        self.method, self.rank, self.model = method, rank, _Model(512, 512)
        self.inner = torch.optim.SGD(self.model.parameters(), lr=0.01)
        self.dies_in_exchange = False

    def _compute(self, model: torch.nn.Module) -> None:
        model(torch.randn(1, 512)).backward()

    def _before_exchange(self) -> None:
        if self.dies_in_exchange:
            time.sleep(0.02)  # The others are in it by then.
            threading.Timer(0.001, _happen, [signal.SIGKILL]).start()

    def starling(self, has_site: bool) -> Iterator[tuple[int, int]]:
        options: dict[str, Any] = {}
        if has_site:
            dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
            settings = {"min_workers": 2, "mixing.grace_seconds": GRACE_SECONDS}
            options = {"site": folder(self.rank), "set": settings}
        else:
            dist.init_process_group(
                "gloo", f"file://{Path.cwd()}/job", rank=self.rank, world_size=3
            )
        optimizer = starling.Optimizer(self.model, _METHODS[self.method], self.inner, **options)
        for step in optimizer.steps(10**9):
            optimizer.zero_grad()
            if self.method == "gossip":  # It sends when the forward pass begins.
                self._before_exchange()
            loss = self.model(torch.randn(1, 512))
            if self.method != "gossip":
                self._before_exchange()
            loss.backward()
            optimizer.step()
            yield step + 1, len(optimizer.members)

    def torchft(self) -> Iterator[tuple[int, int]]:
        store = dist.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
        model, inner = self.model, self.inner

        def load(state: Any) -> None:
            model.load_state_dict(state["model"])
            inner.load_state_dict(state["inner"])

        manager = torchft.Manager(
            torchft.ProcessGroupGloo(),
            load,
            lambda: {"model": model.state_dict(), "inner": inner.state_dict()},
            min_replica_size=2,
            use_async_quorum=self.method == "allreduce",
            rank=0,
            world_size=1,
            store_addr="127.0.0.1",
            store_port=store.port,
            lighthouse_addr=f"http://{_LIGHTHOUSE}",
            replica_id=f"replica{self.rank}",
        )
        allreduce = manager.allreduce

        def watched(*arguments: Any, **options: Any) -> Any:
            manager.wait_quorum()
            self._before_exchange()
            return allreduce(*arguments, **options)

        manager.allreduce = watched
        if self.method == "allreduce":
            wrapped, optimizer = (
                torchft.DistributedDataParallel(manager, model),
                torchft.Optimizer(manager, inner),
            )
            while True:
                optimizer.zero_grad()
                self._compute(wrapped)
                optimizer.step()
                yield manager.current_step(), manager.num_participants()
        outer = torch.optim.SGD(model.parameters(), lr=0.7, momentum=0.9, nesterov=True)
        with DiLoCo(manager, [model], inner, outer, EVERY, pin_memory=False):
            for made in itertools.count(1):
                inner.zero_grad()
                self._compute(model)
                inner.step()
                yield manager.current_step() * EVERY + made % EVERY, manager.num_participants()


def train(library: str, method: str, rank: int, event: str) -> None:
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.set_num_threads(1)
    replica = _Replica(method, rank)
    is_torchft = library.startswith("torchft")
    loop = replica.torchft() if is_torchft else replica.starling(library == "starling")
    numbers = {"kill between": signal.SIGKILL, "return": signal.SIGKILL, "freeze": signal.SIGSTOP}
    with open(f"{rank}.log", "w", buffering=1) as log:
        for steps, replicas in loop:
            print(json.dumps([time.monotonic(), steps]), file=log)
            if event == "has returned" and replicas == 3:
                Path("back").touch()
            elif event == "kill inside":
                replica.dies_in_exchange = steps >= 3 * EVERY - 1 and steps % EVERY == EVERY - 1
            elif event in (*numbers, "none") and steps >= 2 * EVERY and steps % EVERY == EVERY // 2:
                _happen(numbers.get(event))
                event = ""
