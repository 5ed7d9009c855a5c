"""Two workers under method="auto" that save by torch.distributed.checkpoint, in mid-exchange."""

import contextlib
import functools
from pathlib import Path
from typing import Any

import starling
import torch
import torch.distributed as dist
from auto_savers import Distributed
from small_task import make_step, net

PROCESSES = 2
SAVED_AT = 15
STEPS = 40
_CHECKPOINT = "checkpoint"


class Job:
    def __init__(self, seed: int) -> None:
        self.model = starling.DataParallel(net(seed), method="auto")
        self.optimizer = torch.optim.AdamW(self.model.parameters(), 0.01)
        self.saver = Distributed(self.model, [self.optimizer], [])

    def state(self) -> dict[str, Any]:
        """Returns the weights and the moments, by another way than the checkpoint's."""
        weights = list(self.model.parameters())
        moments = [self.optimizer.state[one] for one in weights]
        return {
            "weights": [one.detach().clone() for one in weights],
            "moments": [{name: value.clone() for name, value in one.items()} for one in moments],
        }


def resume(folder: Path) -> dict[int, dict[str, Any]]:
    """Returns the state in the forward pass of each step that remains."""
    job = Job(seed=2)
    job.saver.load(str(folder / _CHECKPOINT))
    states = {}

    def note_state(*_: object) -> None:
        states[step] = job.state()

    job.model.module.register_forward_hook(note_state)
    for step in job.model.steps(STEPS):
        make_step(job.model, job.optimizer, dist.get_rank(), step)
    job.model.average()
    job.model.close()
    return states


def _train_and_save(folder: Path) -> None:
    from fake_times import pretend

    pretend(exchange_steps=2.5)
    job = Job(seed=1)
    for step in job.model.steps(STEPS):
        if step == SAVED_AT:
            with contextlib.chdir(folder):  # A distributed checkpoint records its path.
                job.saver.save(_CHECKPOINT)
            torch.save(job.state(), folder / f"state.{dist.get_rank()}.pt")
        make_step(job.model, job.optimizer, dist.get_rank(), step)
    job.model.close()
    saved = torch.load(folder / f"state.{dist.get_rank()}.pt")
    torch.testing.assert_close(resume(folder)[SAVED_AT], saved, rtol=0, atol=0)


def store(folder: str) -> None:
    import workers

    workers.run(PROCESSES, functools.partial(_train_and_save, Path(folder)))
