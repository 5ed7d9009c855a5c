"""A site of relay_loop_test: DiLoCo with DDP over PROCESSES, until it is killed."""

import os
import sys
import time

import starling
import torch
import torch.distributed as dist

PROCESSES = int(sys.argv[1])


def train(rank: int) -> None:
    os.environ["GROUP_RANK"] = str(rank)  # Through a relay, further nodes need no name.
    dist.init_process_group("gloo", "file:///run/tmp/group", rank=rank, world_size=PROCESSES)
    torch.manual_seed(0)
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(512, 256))
    optimizer = starling.Optimizer(
        model,
        "methods/diloco",
        torch.optim.SGD(model.parameters(), lr=0.1),
        site="site",
        set={"min_workers": 2, "mixing.every_steps": 2},
    )
    for step in optimizer.steps(10**6):
        torch.manual_seed(hash((optimizer.worker, rank, step)))
        model(torch.randn(2, 512)).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        if step % 2 == 1 and rank == 0:
            digest = model.module.weight.double().sum().item()
            os.write(sys.stdout.fileno(), f"step {step} {optimizer.members} {digest}\n".encode())
        time.sleep(0.2)  # in place of computing


if __name__ == "__main__":
    torch.set_num_threads(1)
    torch.multiprocessing.start_processes(train, nprocs=PROCESSES, start_method="fork")
