"""Sites that hold one model in different ways, and the same training in plain PyTorch."""

import dataclasses
import functools
import time
from typing import Any

import apis
import site_jobs
import torch
import torch.distributed as dist
import workers
from apis import EVERY
from site_jobs import is_said, say, until
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

Shape = tuple[int, str]  # processes, and "DDP" or "FSDP2"


def net(seed: int = 0) -> nn.Module:
    """No first axis divides by 2 and 3, one has a single row, and one tensor is frozen."""
    torch.manual_seed(seed)
    layers = nn.Linear(5, 13), nn.Tanh(), nn.Linear(13, 7), nn.Tanh(), nn.Linear(7, 1)
    layers[0].bias.requires_grad_(False)
    return nn.Sequential(*layers).to(workers.device(), torch.float64)


def whole(model: nn.Module) -> torch.Tensor:
    parts = [p.full_tensor() if hasattr(p, "full_tensor") else p for p in model.parameters()]
    return torch.cat([part.detach().flatten() for part in parts]).cpu()


def plain(counted: dict[int, dict[int, int]]) -> dict[int, torch.Tensor]:
    """Returns the model after each outer step. `counted` has its sites and their processes."""
    anchor, anchors = net(), {}
    inner: dict[int, Any] = {}
    outer = torch.optim.SGD(anchor.parameters(), 0.7, momentum=0.9, nesterov=True)
    for end, sites in counted.items():
        inner = {site: inner.get(site) or (m := net(), apis.adamw(m)) for site in sites}
        for parameter in anchor.parameters():
            parameter.grad = torch.zeros_like(parameter)
        for site, (model, optimizer) in inner.items():
            model.load_state_dict(anchor.state_dict())
            for step in range(end + 1 - EVERY, end + 1):
                optimizer.zero_grad()
                for rank in range(sites[site]):
                    (workers.loss(model, step, site + rank) / sites[site]).backward()
                optimizer.step()
            for a, p in zip(anchor.parameters(), model.parameters(), strict=True):
                a.grad += sites[site] / sum(sites.values()) * (a - p).detach()
        outer.step()
        anchors[end] = whole(anchor)
    return anchors


@dataclasses.dataclass
class Run:
    shapes: list[Shape]
    method: str = "diloco"
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)
    options: dict[str, Any] = dataclasses.field(default_factory=dict)

    def start(self, folder: str, kind: str, seed: int) -> apis.Loop:
        model = net(seed)
        if kind == "FSDP2":
            mesh = init_device_mesh(workers.device().type, (dist.get_world_size(),))
            fully_shard(model, mesh=mesh)
        options = {"set": {"mixing.every_steps": EVERY, **self.settings}, **self.options}
        optimizer = apis.adamw(model)
        return apis.wrap("DataParallel", model, optimizer, self.method, site=folder, **options)

    @staticmethod
    def step(loop: apis.Loop, step: int) -> dict[str, Any]:
        loop.api.add_tokens(1)
        workers.loss(loop.model, step, loop.api.worker + dist.get_rank()).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()
        counted = sorted(loop.api.contributions)
        return {"weights": whole(loop.model), "counted": counted, "sent": loop.api.bytes_sent}

    def _site(self, folder: str, kind: str, seed: int, dies: bool) -> Any:
        loop, log = self.start(folder, kind, seed), {}
        seen = {"loss": False, "steps since": 0}
        for step in loop.api.steps(10_000, share=[seen]):
            if dies and step == 3 * EVERY - 1:
                say("0 dies")
                until(lambda: False)
            log[step] = self.step(loop, step)
            is_complete = len(loop.api.members) == len(self.shapes)
            seen["loss"] |= not is_complete
            seen["steps since"] += seen["loss"] and is_complete
            if not is_complete:
                say("the others go on")
                time.sleep(0.05)  # It leaves the processors to the site that starts.
            if seen["steps since"] == 2 * EVERY + 1:
                break
        with loop.api.averaged():
            return {"log": log, "average": whole(loop.model)}

    def with_return(self, shape: Shape, store: str = "./store") -> list[list[Any]]:
        """Site 0 is killed, and returns empty in `shape`. The results are by site and process."""
        with site_jobs.sites(len(self.shapes), store) as run:
            for site, (count, kind) in enumerate(self.shapes):
                job = functools.partial(self._site, run.folder(site), kind, site, site == 0)
                run.start(str(site), count, job)
            until(lambda: is_said("0 dies"))
            run.kill("0")
            until(lambda: is_said("the others go on"))
            job = functools.partial(self._site, run.folder(0), shape[1], 9, False)
            run.start("again", shape[0], job)
            return [run.results(name) for name in ["again", *map(str, range(1, len(self.shapes)))]]

    def check_against_plain_pytorch(self, shape: Shape, store: str = "./store") -> list[list[Any]]:
        sites = self.with_return(shape, store)
        back, counted = min(sites[0][0]["log"]), {}
        for step, row in list(sites[1][0]["log"].items())[EVERY - 1 :: EVERY]:
            shapes = [shape, *self.shapes[1:]] if step >= back else self.shapes
            counted[step] = {site: shapes[site][0] for site in row["counted"]}
        assert len(counted[EVERY - 1]) == len(counted[max(counted)]) == len(sites), counted

        def compare() -> None:
            for step, wanted in plain(counted).items():
                workers.assert_same(sites[1][0]["log"][step]["weights"], wanted, 1e-9)

        workers.run(1, compare)  # A process that has used a GPU cannot fork.
        check_equal(sites)
        return sites


def check_equal(sites: list[list[Any]], after_mixings: bool = True) -> None:
    first = sites[1][0]
    for process in (process for site in sites for process in site):
        workers.assert_same(process["average"], first["average"], 0)
        for step, row in process["log"].items():
            if after_mixings and (step + 1) % EVERY == 0:
                workers.assert_same(row["weights"], first["log"][step]["weights"], 0)
    last = [site[0]["log"][max(first["log"])]["weights"] for site in sites]
    workers.assert_same(first["average"], torch.stack(last).mean(0))
