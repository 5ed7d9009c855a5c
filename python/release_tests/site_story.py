"""A run in which site 0 is killed in an exchange and returns empty, and its replay."""

import dataclasses
import functools
import time
from typing import Any

import apis
import site_jobs
import torch
import torch.distributed as dist
import workers
from site_jobs import is_said, say, until
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import MixedPrecisionPolicy, fully_shard

SITES, DECAY = 3, 0.99
_DEATH = 2 * apis.EVERY - 1  # a step that mixes


@dataclasses.dataclass
class Story:
    api: str
    method: str
    shards: int = 1
    is_sharded: bool = True  # Otherwise a site's processes run DDP.
    bfloat16: bool = False
    tokens: bool = False
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)

    def _train(self, seed: int, dies: bool, mesh: Any, overrides: Any, **options: Any) -> Any:
        model = workers.net(seed, torch.float32 if self.bfloat16 else torch.float64)
        if self.shards > 1 and self.is_sharded:
            policy = MixedPrecisionPolicy(torch.bfloat16 if self.bfloat16 else None)
            fully_shard(model, mesh=mesh, mp_policy=policy)
        chosen = apis.METHODS.get(self.method, {}).get("set", {})
        options["set"] = {**chosen, **self.settings, **overrides}
        loop = apis.wrap(self.api, model, apis.adamw(model), self.method, **options)
        scheduler = torch.optim.lr_scheduler.ExponentialLR(loop.optimizer, DECAY)
        api, shard, log = loop.api, dist.get_rank() % self.shards, {}
        seen = {"loss": False, "steps since": 0}
        for step in api.steps(10_000, share=[scheduler, seen]):
            if dies and step == _DEATH:
                say("first dies")
                until(lambda: False)
            if self.tokens:
                api.add_tokens(1 + api.worker + shard)
            workers.loss(loop.model, step, api.worker * self.shards + shard).backward()
            loop.optimizer.step()
            loop.optimizer.zero_grad()
            scheduler.step()
            log[step] = {"weights": _local(model), "contributions": api.contributions}
            is_complete = len(api.members) == SITES
            seen["loss"] |= not is_complete
            seen["steps since"] += seen["loss"] and is_complete
            if not is_complete and "site" in options:
                say("the others go on")
                time.sleep(0.02)  # It leaves the processors to the site that starts.
            if seen["steps since"] == 2 * apis.EVERY:
                break
        with api.averaged():
            return {"log": log, "average": _local(model), "history": api.history}

    def _site(self, folder: str, seed: int, dies: bool = False) -> Any:
        mesh = init_device_mesh(workers.device().type, (self.shards,))
        return self._train(seed, dies, mesh, {"min_workers": 2}, site=folder)

    def live(self, store: str = "./store") -> list[list[Any]]:
        """Returns the results by site and shard. Those of site 0 are from its second job."""
        with site_jobs.sites(SITES, store) as run:
            site = functools.partial(functools.partial, self._site)
            run.start("first", self.shards, site(run.folder(0), 0, dies=True))
            for rank in range(1, SITES):
                run.start(str(rank), self.shards, site(run.folder(rank), rank))
            until(lambda: is_said("first dies"))
            run.kill("first")
            until(lambda: is_said("the others go on"))
            run.start("0", self.shards, site(run.folder(0), 9))
            return [run.results(str(rank)) for rank in range(SITES)]

    def check_replay(self, live: list[list[Any]]) -> None:
        def replay() -> None:
            worker, shard = divmod(dist.get_rank(), self.shards)
            shape, names = (SITES, self.shards), ("site", "shard")
            mesh = init_device_mesh(workers.device().type, shape, mesh_dim_names=names)["shard"]
            history = {"faults": live[1][0]["history"]}
            group = mesh if self.shards > 1 else None
            again, first = (
                self._train(worker, False, mesh, history, group=group),
                live[worker][shard],
            )
            for step, row in first["log"].items():
                workers.assert_same(again["log"][step]["weights"], row["weights"], 0)
            workers.assert_same(again["average"], first["average"], 0)

        workers.run(SITES * self.shards, replay)


def _local(model: torch.nn.Module) -> torch.Tensor:
    parts = [p.to_local() if hasattr(p, "to_local") else p for p in model.parameters()]
    return torch.cat([part.detach().flatten() for part in parts]).cpu()


def check_survivors(live: list[list[Any]], equal_every: int | None) -> None:
    """Nobody has lost a step, and all sites have the same bits after each average."""
    for shards in zip(*live, strict=True):
        returned, *survivors = shards
        last = max(returned["log"])
        assert _DEATH < min(returned["log"]) < last
        for survivor in survivors:
            assert list(survivor["log"]) == list(range(last + 1))
            assert survivor["history"] == returned["history"]
            workers.assert_same(survivor["average"], returned["average"], 0)
        for step in range(equal_every - 1, last + 1, equal_every) if equal_every else ():
            weights = [one["log"][step]["weights"] for one in shards if step in one["log"]]
            assert all(torch.equal(weights[0], other) for other in weights), step
