"""Runs a test in several processes that torch.distributed connects."""

import contextlib
import datetime
import functools
import gc
import multiprocessing
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import torch
import torch.distributed as dist
from starling._loop import _trainings
from torch import nn

_SECONDS = 240
# After this, a case counts as hung. Bazel allows a test less, so there the report comes earlier.
_HUNG_SECONDS = _SECONDS if "TEST_TIMEOUT" in os.environ else 900
_on_gpus = False

# With more ranks than cores, Gloo's receiving thread preempts the thread whose lock it needs, and
# spins for a whole time slice. Under this policy, which children inherit, waking preempts nobody.
with contextlib.suppress(OSError):
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def use_gpus() -> None:
    """From now on each process has a GPU, for `net` and for NCCL. See tools/referee."""
    global _on_gpus
    _on_gpus = True


def are_on_gpus() -> bool:
    return _on_gpus


def device() -> torch.device:
    has_gpu = _on_gpus and dist.is_initialized()
    return torch.device("cuda", dist.get_rank()) if has_gpu else torch.device("cpu")


def _work(rank: int, count: int, folder: str, function: Callable[[], None], backend: str) -> None:
    os.environ.update(GLOO_SOCKET_IFNAME="lo", LOCAL_RANK=str(rank), LOCAL_WORLD_SIZE=str(count))
    gc.freeze()  # Walking the parent's objects would be slow, and would copy their pages.
    os.chdir(folder)
    torch.set_num_threads(1)
    try:
        limit = datetime.timedelta(seconds=_SECONDS)
        if _on_gpus:
            torch.cuda.set_device(rank)
        dist.init_process_group(backend, f"file://{folder}/store", limit, count, rank)
        function()
        _trainings.close_all()  # A forked process runs no atexit functions.
    except BaseException:
        with open(f"{rank}.error", "w") as file:
            traceback.print_exc(file=file)
    open(f"{rank}.done", "w").close()
    sys.stdout.flush()
    time.sleep(0 if os.path.exists(f"{rank}.error") else _SECONDS)  # Peers may still be receiving.
    os._exit(1)


def run(
    count: int, function: Callable[[], None], lost: Iterable[int] = (), backend: str = ""
) -> None:
    """Calls `function` in `count` processes, in a new folder. Ranks in `lost` need not return."""
    # Forking spares each process the seconds of importing torch.
    backend = backend or ("nccl" if _on_gpus else "gloo")
    fork = multiprocessing.get_context("fork")
    with tempfile.TemporaryDirectory() as folder:
        processes = [
            fork.Process(target=_work, args=(rank, count, folder, function, backend))
            for rank in range(count)
        ]
        for process in processes:
            process.start()

        def unfinished() -> list[int]:
            ranks = set(range(count)) - set(lost)
            return [rank for rank in ranks if not os.path.exists(f"{folder}/{rank}.done")]

        end = time.monotonic() + _HUNG_SECONDS
        while any(processes[rank].is_alive() for rank in unfinished()) and time.monotonic() < end:
            if any(name.endswith(".error") for name in os.listdir(folder)):
                end = min(end, time.monotonic() + 1)
            time.sleep(0.01)
        errors = [f"rank {rank} did not end ({processes[rank].exitcode})" for rank in unfinished()]
        # Errors are read first: killing one rank makes a lost one that waits for it fail.
        for name in sorted(os.listdir(folder)):
            if name.endswith(".error"):
                with open(f"{folder}/{name}") as file:
                    errors.append(f"{name}: {file.read()}")
        for process in processes:
            process.kill()
            process.join()
    if errors:
        raise AssertionError("\n".join(errors))


def on(count: int) -> Callable[[Callable[[Any], None]], Callable[[Any], None]]:
    """Makes a test method run in `count` processes."""

    def decorate(method: Callable[[Any], None]) -> Callable[[Any], None]:
        return functools.wraps(method)(lambda self: run(count, lambda: method(self)))

    return decorate


def own_sgd(lr: float = 0.1) -> dict[str, Any]:
    """Returns the set= of a script that has no torch optimizer."""
    return {"optimizer.name": "sgd", "optimizer.config.lr": lr}


def net(seed: int = 0, dtype: torch.dtype = torch.float64) -> nn.Module:
    torch.manual_seed(seed)
    model = nn.Sequential(nn.Linear(5, 13), nn.LayerNorm(13), nn.Tanh(), nn.Linear(13, 3))
    return model.to(device(), dtype)


def loss(model: nn.Module, step: int, rank: int | None = None) -> torch.Tensor:
    """Returns the loss on a batch that differs between ranks and steps."""
    rank = dist.get_rank() if rank is None else rank
    batch = torch.randn(6, 8, generator=torch.Generator().manual_seed(997 * rank + step)) + rank
    batch = batch.to(next(model.parameters()).device, next(model.parameters()).dtype)
    return (model(batch[:, :5]) - batch[:, 5:]).square().mean()


def train(
    model: nn.Module,
    optimizer: torch.optim.Optimizer,
    steps: Iterable[int] = range(9),
    after: Callable[[int], Any] = lambda step: None,
) -> nn.Module:
    for step in steps:
        optimizer.zero_grad(set_to_none=True)
        loss(model, step).backward()
        optimizer.step()
        after(step)
    return model


def groups(model: nn.Module) -> list[dict[str, Any]]:
    matrices, vectors = ([p for p in model.parameters() if p.dim() == n] for n in (2, 1))
    return [
        {"params": matrices, "lr": 0.01, "weight_decay": 0.2},
        {"params": vectors, "lr": 0.04, "weight_decay": 0.05},
    ]


def flat(model: nn.Module) -> torch.Tensor:
    return torch.cat([parameter.detach().flatten() for parameter in model.parameters()])


def mean(tensor: torch.Tensor, ranks: Sequence[int] | None = None) -> torch.Tensor:
    """Returns the mean of a tensor over some ranks, or all. All ranks call it."""
    every = [tensor.new_empty(tensor.shape) for _ in range(dist.get_world_size())]
    dist.all_gather(every, tensor.detach().contiguous())
    return torch.stack([every[rank] for rank in ranks or range(len(every))]).mean(0)


def assert_same(a: Any, b: Any, tolerance: float = 1e-12) -> None:
    """Compares two tensors, or the parameters of two models."""
    a, b = (flat(one) if isinstance(one, nn.Module) else one for one in (a, b))
    difference = float((a.cpu() - b.cpu()).abs().max())
    assert difference <= tolerance, f"they differ by {difference}"
