"""Loops of two processes that save the model and its torch optimizer in the manual's three ways."""

import contextlib

import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from remembering import Remembering
from small_task import make_step, net, values
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict

STEPS = 14

# The class, the method, who saves, and after how many steps. Rank 0 alone saves right after an
# outer step, and the others between two.
CASES = [
    ("DataParallel", "allreduce", "rank_0", 6),
    ("DataParallel", "diloco", "rank_0", 8),
    ("DataParallel", "diloco", "each", 6),
    ("DataParallel", "gossip", "each", 6),
    ("DataParallel", "attributes", "each", 6),
    ("DataParallel", "allreduce", "distributed", 6),
    ("DataParallel", "sparseloco", "distributed", 6),
    ("DataParallel", "attributes", "distributed", 6),
    ("Optimizer", "allreduce", "distributed", 6),
    ("Optimizer", "diloco", "distributed", 6),
]


def with_attributes():
    class WithoutFile(Remembering):  # States would name the file of a class that has one.
        pass

    return WithoutFile(3)


class Loop:
    def __init__(self, case, folder, seed):
        self.kind, name, self.way, self.saved_at = case
        self.path = f"{folder}/{self.kind}.{name}.{self.way}"
        method = f"methods/{name}"
        if name == "attributes":
            method = {"algorithm": with_attributes(), "topology": "ring"}
        overrides = {"mixing.every_steps": 4} if name.endswith("loco") else {}
        self.model = net(seed)
        self.adamw = torch.optim.AdamW(self.model.parameters(), 0.01)
        if self.kind == "Optimizer":
            self.face = starling.Optimizer(self.model, method, self.adamw, set=overrides)
        else:
            self.face = self.model = starling.DataParallel(self.model, method=method, set=overrides)

    def train(self, first, end):
        # The state of a starling.Optimizer has the step at which it goes on.
        for step in self.face.steps(end) if self.kind == "Optimizer" else range(first, end):
            make_step(self.model, self.adamw, dist.get_rank(), step)

    def distributed_state(self):
        model, optimizer = get_state_dict(self.model, self.adamw)
        return {"model": model, "optimizer": optimizer}

    def save(self):
        if self.way == "distributed":
            dcp.save(self.distributed_state(), checkpoint_id=self.path)
        elif self.way == "each" or dist.get_rank() == 0:
            state = {"model": self.model.state_dict(), "optimizer": self.adamw.state_dict()}
            torch.save(state, f"{self.path}.{dist.get_rank()}.pt")
        dist.barrier()

    def load(self):
        if self.way == "distributed":
            dcp.load(state := self.distributed_state(), checkpoint_id=self.path)
            set_state_dict(
                self.model,
                self.adamw,
                model_state_dict=state["model"],
                optim_state_dict=state["optimizer"],
            )
        else:
            state = torch.load(f"{self.path}.{dist.get_rank() if self.way == 'each' else 0}.pt")
            self.model.load_state_dict(state["model"])
            self.adamw.load_state_dict(state["optimizer"])


def resume(folder):
    """Returns this process's weights and buffers at the end of each case."""
    ends = {}
    for case in CASES:
        loop = Loop(case, folder, seed=2)
        loop.load()
        loop.train(loop.saved_at, STEPS)
        ends[" ".join(case[:3])] = values(loop.model)
        loop.face.close()
    return ends


def store(folder):
    for case in CASES:
        loop = Loop(case, ".", seed=1)
        loop.train(0, loop.saved_at)
        with contextlib.chdir(folder):  # A distributed checkpoint records its path.
            loop.save()
        loop.face.close()
    torch.save(resume(folder), f"{folder}/ends.{dist.get_rank()}.pt")
