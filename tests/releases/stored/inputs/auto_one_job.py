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
        describe_nodes(self.nodes)
        return Job(self.by_name[name], seed, **settings)

    def resume(self, folder: Path, name: str) -> Result:
        job = self.job(name, seed=2)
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
        from fake_times import pretend

        case = self.by_name[name]
        pretend(case.exchange_steps)
        job = self.job(name, seed=1)

        def save(steps: int) -> None:
            if case.saver and steps == case.saved_at:
                job.save(folder / name)

        return job.train(save), job.history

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
