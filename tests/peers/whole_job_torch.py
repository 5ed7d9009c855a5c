"""whole_job_torch.py LOOP FOLDER STEPS: PyTorch's side of whole_job.py, on one emulated host.

LOOP is DDP, Decent-DP or DiLoCo, each written as its users would. Every third step evaluates the
average model and saves all that a resume needs. The end evaluates it on test data and saves it.
"""

import contextlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
from torch import nn
from torch.nn import functional

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "gpu"))
from ddp_benchmark import Gpt  # noqa: E402

# As in whole_job.textproto; peers_test.py compares the two.
EVERY_STEPS, BATCH, TOKENS = 3, 2, 128
HELD_OUT = 4  # examples of the validation split, and of the test split


def make_net() -> nn.Module:
    return Gpt(layers=6)


def loss_of(net: nn.Module, examples: int) -> torch.Tensor:
    ids = torch.randint(256, (examples, TOKENS + 1))
    return functional.cross_entropy(net(ids[:, :-1]), ids[:, 1:].flatten())


def adamw(parameters: Any) -> torch.optim.Optimizer:
    return torch.optim.AdamW(parameters, lr=1e-4, fused=True)


class Ddp:
    def __init__(self, net: nn.Module) -> None:
        self.net = net
        self.wrapped = nn.parallel.DistributedDataParallel(net, gradient_as_bucket_view=True)
        self.optimizer = adamw(net.parameters())

    def step(self, _: int) -> None:
        loss_of(self.wrapped, BATCH).backward()
        self.optimizer.step()
        self.optimizer.zero_grad()

    def averaged(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def state(self) -> Any:
        """The workers are equal, so rank 0 alone saves."""
        if dist.get_rank() != 0:
            return None
        return [self.net.state_dict(), self.optimizer.state_dict()]


class DecentDp:
    def __init__(self, net: nn.Module) -> None:
        from decent_dp.ddp import DecentralizedDataParallel
        from loguru import logger

        logger.remove()
        self.net = net
        self.optimizers: list[torch.optim.Optimizer] = []
        self.wrapped = DecentralizedDataParallel(
            net, self.add_optimizer, topology="complete", _local_world_size=1
        )

    def add_optimizer(self, named: list[tuple[str, torch.Tensor]]) -> torch.optim.Optimizer:
        self.optimizers.append(adamw([parameter for _, parameter in named]))
        return self.optimizers[-1]

    def step(self, _: int) -> None:
        loss_of(self.wrapped, BATCH).backward()

    @contextlib.contextmanager
    def averaged(self) -> Iterator[None]:
        self.wrapped.global_avg(will_revert=True)
        yield
        self.wrapped.revert_global_avg()

    def state(self) -> Any:
        return [self.net.state_dict(), *(optimizer.state_dict() for optimizer in self.optimizers)]


class Diloco:
    """Equal seeds give equal starting weights, so no broadcast is needed."""

    def __init__(self, net: nn.Module) -> None:
        self.net = net
        self.optimizer = adamw(net.parameters())
        self.anchors = [parameter.detach().clone() for parameter in net.parameters()]
        self.outer = torch.optim.SGD(self.anchors, lr=0.7, momentum=0.9, nesterov=True)

    def step(self, step: int) -> None:
        loss_of(self.net, BATCH).backward()
        self.optimizer.step()
        self.optimizer.zero_grad()
        if step % EVERY_STEPS == 0:
            self.outer_step()

    @torch.no_grad()
    def outer_step(self) -> None:
        works = []
        for anchor, parameter in zip(self.anchors, self.net.parameters(), strict=True):
            anchor.grad = (anchor - parameter).div_(dist.get_world_size())
            works.append(dist.all_reduce(anchor.grad, async_op=True))
        for work in works:
            work.wait()
        self.outer.step()
        self.outer.zero_grad()
        for anchor, parameter in zip(self.anchors, self.net.parameters(), strict=True):
            parameter.copy_(anchor)

    def averaged(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()  # Evaluations follow outer steps, when workers are equal.

    def state(self) -> Any:
        return [self.net.state_dict(), self.optimizer.state_dict(), self.outer.state_dict()]


@torch.no_grad()
def evaluate(net: nn.Module) -> None:
    dist.all_reduce(loss_of(net, HELD_OUT // dist.get_world_size()))


def save(state: Any, path: Path) -> None:
    """Returns when the file is on the disk, as Starling's checkpoints do."""
    with path.open("wb") as file:
        torch.save(state, file)
        file.flush()
        os.fsync(file.fileno())


def main() -> None:
    kind, folder, steps = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
    os.environ.update(
        RANK=os.environ["OMPI_COMM_WORLD_RANK"],
        WORLD_SIZE=os.environ["OMPI_COMM_WORLD_SIZE"],
        MASTER_ADDR="host0",
        MASTER_PORT="29500",
        GLOO_SOCKET_IFNAME="eth0",
    )
    torch.set_num_threads(1)
    dist.init_process_group("gloo")
    torch.manual_seed(1)
    net = make_net()
    loop: Any = {"DDP": Ddp, "Decent-DP": DecentDp, "DiLoCo": Diloco}[kind](net)
    torch.manual_seed(2 + dist.get_rank())
    for step in range(1, steps + 1):
        loop.step(step)
        if step % EVERY_STEPS != 0:
            continue
        with loop.averaged():
            evaluate(net)
            if step == steps:
                evaluate(net)
                if dist.get_rank() == 0:
                    save(net.state_dict(), folder / "average.pt")
        if (state := loop.state()) is not None:
            save(state, folder / f"step-{step}-worker-{dist.get_rank()}.pt")
    dist.barrier()
    os._exit(0)  # Decent-DP's groups are not made to be taken down.


if __name__ == "__main__":
    main()
