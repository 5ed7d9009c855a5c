"""A script's loop, by default under method="auto", with the variations that a Case names."""

import contextlib
import dataclasses
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import auto_savers
import starling
import torch
import torch.distributed as dist
from auto_task import BATCH, OPTIMIZERS, SIGNALS, Net, batch_of, values
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.nn.parallel import DistributedDataParallel

Result = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Case:
    """A run and its checkpoint.

    Timing must not change a resumed run's choice. That takes two reviews of at least 8 steps each,
    so a case either ends within 15 steps of its checkpoint, or turns the reviews off. All-reduce
    between nodes can end after 3 steps.
    """

    saver: type[auto_savers.Each] | None = auto_savers.Each  # Without one, it is only replayed.
    optimizers: tuple[str, ...] = ("adamw",)  # With none, Starling trains with its own.
    wraps_optimizer: bool = False
    weight_decay: float = 0  # of the matrices, in a group of Starling's own optimizer
    group: str | None = None
    nodes: int | None = None  # if they differ from those of the other cases
    idle_steps: bool = False
    init_sync: bool = True
    inside: str = ""  # "ddp" or "fsdp2" in workers of two processes
    dtype: torch.dtype = torch.float32
    width: int = 9
    signal: str = "steady"
    clamps: bool = False
    counts_tokens: bool = False
    saves_averaged: bool = False
    method: str = "auto"
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)
    saved_at: int = 15
    steps: int = 29
    # What the release was made to measure:
    exchange_steps: float = 2.5
    waiting_steps: float = 0  # for an all-reduce
    recipes: tuple[str, ...] = ()  # the stages that it must then pass through

    @property
    def has_history(self) -> bool:
        """A history holds one list of choices, and a recipe by itself makes none."""
        return self.method == "auto" and len(self.optimizers) < 2


def _engine_tensors(state: object, path: str = "") -> Iterator[tuple[str, torch.Tensor]]:
    """Yields the method's tensors in a group, such as an anchor or AccumAdam's moments."""
    if isinstance(state, Mapping):
        for key, value in state.items():
            yield from _engine_tensors(value, f"{path}/{key}")
    elif isinstance(state, torch.Tensor) and state.is_floating_point() and "/engine/" in path:
        yield path.partition("/engine/")[2], state.clone()


class Job:
    def __init__(self, case: Case, seed: int, site: str | None = None, **settings: Any) -> None:
        self.case = case
        self.net = Net(seed, case.dtype, case.width)
        options: dict[str, Any] = {"set": {**case.settings, **settings} or None, "site": site}
        if case.group:
            options["group"] = case.group
        if case.inside:
            shape = dist.get_world_size() // 2, 2
            mesh = init_device_mesh("cpu", shape, mesh_dim_names=("worker", "shard"))["shard"]
            if case.inside == "fsdp2":
                fully_shard(self.net, mesh=mesh)
            if site is None:
                options["group"] = mesh
        weights = list(self.net.parameters())
        self.optimizers: list[Any] = [
            OPTIMIZERS[name](weights[index :: len(case.optimizers)])
            for index, name in enumerate(case.optimizers)
        ]
        self.model: torch.nn.Module = self.net
        self.face: Any
        if case.weight_decay:
            options["params"] = [
                {"params": weights[0::2], "weight_decay": case.weight_decay},
                {"params": weights[1::2], "weight_decay": 0.0},
            ]
        if case.wraps_optimizer:
            if case.inside == "ddp":
                self.model = DistributedDataParallel(self.net, process_group=mesh.get_group())
            self.face = starling.Optimizer(self.model, case.method, *self.optimizers, **options)
            self.optimizers = [self.face]
        else:
            self.face = starling.DataParallel(
                self.net, method=case.method, init_sync=case.init_sync, **options
            )
            self.model = self.face
        self.schedules = [
            torch.optim.lr_scheduler.ExponentialLR(one, 0.98) for one in self.optimizers
        ]

    def _saver(self) -> auto_savers.Each:
        assert self.case.saver is not None
        return self.case.saver(self.model, self.optimizers, self.schedules)

    def load(self, path: Path) -> None:
        self._saver().load(str(path))

    def save(self, path: Path) -> None:
        model = self.face.averaged() if self.case.saves_averaged else contextlib.nullcontext()
        with model, contextlib.chdir(path.parent):  # A distributed checkpoint records its path.
            self._saver().save(path.name)

    def _make_step(self, step: int) -> None:
        worker = self.face.worker
        reader = 2 * worker + dist.get_rank() % 2 if self.case.inside else 2 * worker
        if self.case.recipes or self.case.group:  # A process keeps its data as workers change.
            reader = dist.get_rank()
        if self.case.counts_tokens:
            self.face.add_tokens(BATCH + worker)
        factor = SIGNALS[self.case.signal](worker, step)
        loss = self.model(batch_of(step, reader))
        (factor * loss).backward()
        for optimizer in self.optimizers:
            optimizer.step()
            optimizer.zero_grad()
        for schedule in self.schedules:
            schedule.step()
        if self.case.clamps:
            for parameter in self.net.parameters():
                parameter.data.clamp_(-0.3, 0.3)

    def _state(self, step: int) -> Result:
        """Returns what a checkpoint must restore in this process."""

        def copied(tensor: torch.Tensor) -> torch.Tensor:
            return getattr(tensor, "to_local", tensor.detach)().detach().clone()

        states = [optimizer.state_dict() for optimizer in self.optimizers]
        return {
            "step": step,
            "weights": [copied(weight) for weight in self.net.parameters()],
            "moments": [
                {name: copied(value) for name, value in of_weight.items()}
                for state in states
                for _, of_weight in sorted(state["state"].items())
            ],
            "method": [dict(_engine_tensors(state["param_groups"][0])) for state in states],
            "rates": [group["lr"] for state in states for group in state["param_groups"]],
        }

    def train(self, after: Callable[[int], None] = lambda steps: None) -> Result:
        """Calls `after` with the run's number of steps whenever this worker has trained."""
        trained = []
        at_checkpoint = {}
        for step in self.face.steps(self.case.steps, idle_steps=self.case.idle_steps):
            if step == self.case.saved_at:
                at_checkpoint = self._state(step)
            if step + 1 == self.case.steps:  # The last update may end with the average.
                own = values(self.net)
            self._make_step(step)
            trained.append(step)
            after(step + 1)
        metrics = self.face.metrics()
        self.history = self.face.history
        self.face.average()
        average = values(self.net)
        self.face.close()
        stride = len(own) // 200 + 1  # All values of a wide model would fill the archive.
        return {
            "at_checkpoint": at_checkpoint,
            "own": own[::stride].clone(),
            "average": average[::stride].clone(),
            "trained": trained,
            "rejections": int(metrics.get("rejections/1", 0)),
        }


def assert_same_end(found: Result, whole: Result, name: str) -> None:
    assert found["at_checkpoint"], f"{name} has left out the step of its checkpoint"
    torch.testing.assert_close(found["at_checkpoint"], whole["at_checkpoint"], rtol=0, atol=0)
    for key in "own", "average":
        assert torch.equal(found[key], whole[key]), f"{name} is not the uninterrupted run"
    assert whole["average"].isfinite().all(), f"{name} has diverged"
