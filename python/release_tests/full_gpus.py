"""Fills the emulator's GPUs. Import `gpus` first."""

import gpus
import site_jobs
import torch
import torch.distributed as dist

MEGABYTE = 1 << 20


def allocate(size_bytes: int) -> torch.Tensor:
    return torch.empty(size_bytes, dtype=torch.uint8, device="cuda")


def save_alone_beside_full_caches(optimizer: torch.optim.Optimizer, name: str) -> None:
    """Rank 0 saves once rank 1 is in a barrier. `name` must differ between the calls of a test."""
    allocate(100 * MEGABYTE)
    gpus.set_capacity(torch.cuda.memory_reserved())
    if dist.get_rank() == 0:
        site_jobs.until(lambda: site_jobs.is_said(name))
        optimizer.state_dict()
    barrier = dist.barrier(async_op=True)
    if dist.get_rank() == 1:
        site_jobs.say(name)
    barrier.wait()
    torch.cuda.synchronize()
    gpus.set_capacity(1024 * MEGABYTE)
