"""Stores, resumes and replays cases whose workers are the processes of one job."""

import dataclasses
import json
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
from auto_job import Case, Job, Result, assert_same_end
from auto_task import describe_nodes


@dataclasses.dataclass(frozen=True)
class Cases:
    processes: int
    nodes: int
    by_name: dict[str, Case]

    def job(self, name: str, seed: int, **settings: Any) -> Job:
        case = self.by_name[name]
        describe_nodes(case.nodes or self.nodes)
        return Job(case, seed, **settings)

    def resume(self, folder: Path, name: str, **settings: Any) -> Result:
        job = self.job(name, seed=2, **settings)
        job.load(folder / name)
        return job.train()

    def replay(self, folder: Path, name: str) -> Result:
        histories = json.loads((folder / "histories.json").read_text())
        return self.job(name, seed=1, faults=histories[name]).train()

    def store(self, folder: str) -> None:
        import workers

        # The second processes measure real times, as those of the tests do.
        workers.run(self.processes, lambda: self._store_whole_runs(Path(folder)))
        workers.run(self.processes, lambda: self._store_resumes(Path(folder)))

    def _train_whole(self, folder: Path, name: str) -> tuple[Result, Any]:
        from fake_times import pretend, pretend_waits

        case = self.by_name[name]
        pretend(case.exchange_steps)
        pretend_waits(case.waiting_steps)
        job = self.job(name, seed=1)

        def save(steps: int) -> None:
            if case.saver and steps == case.saved_at:
                job.save(folder / name)

        end = job.train(save)
        choices = job.history.get("choice", [])
        recipes = dict.fromkeys(choice.get("precision", choice["recipe"]) for choice in choices)
        assert not case.recipes or tuple(recipes) == case.recipes, f"{name} has made {choices}"
        return end, job.history

    def _store_whole_runs(self, folder: Path) -> None:
        ends = {}
        histories = {}
        for name, case in self.by_name.items():
            ends[name], history = self._train_whole(folder, name)
            if case.has_history:
                histories[name] = history
        torch.save({"whole": ends}, folder / f"ends.{dist.get_rank()}.pt")
        if dist.get_rank() == 0:
            (folder / "histories.json").write_text(json.dumps(histories))

    def _store_resumes(self, folder: Path) -> None:
        file = folder / f"ends.{dist.get_rank()}.pt"
        whole = torch.load(file)["whole"]
        resumed = {}
        replayed = {}
        for name, case in self.by_name.items():
            if case.saver:
                resumed[name] = self.resume(folder, name)
                wanted = whole[name] if case.saver.is_exact else self.resume(folder, name)
                assert_same_end(resumed[name], wanted, f"the resume of {name}")
            if case.has_history:
                replayed[name] = self.replay(folder, name)
                assert_same_end(replayed[name], whole[name], f"the replay of {name}")
        torch.save({"resumed": resumed, "replayed": replayed}, file)
