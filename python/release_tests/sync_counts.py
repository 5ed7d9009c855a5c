"""Counts what one synchronization asks of an emulated GPU. Import `gpus` first.

The models have the tensors of TinyLlama or GPT-2 at a 256th of their sizes, and the limits on slabs
shrink likewise. So the counts are those of 1.1 B or 124 M parameters.
"""

import collections
import dataclasses
import functools
from collections.abc import Callable

import gpus
import site_jobs
import starling
import torch
from starling._base.gpu import _compressors, _device
from starling._cli.doctor._loopback import steps_without_average
from torch import nn
from torch.distributed.fsdp import fully_shard

Counts = collections.Counter[str]

SCALE = 256
_MATRICES = [(128, 128), (16, 128), (16, 128), (128, 128), (352, 128), (352, 128), (128, 352)]


def tiny_llama() -> list[tuple[int, ...]]:
    return [(2000, 128), *22 * [*_MATRICES, (8,), (8,)], (8,), (2000, 128)]


def gpt2() -> list[tuple[int, ...]]:
    block = [(3,), (3,), (144, 48), (9,), (48, 48), (3,), (3,), (3,), (192, 48), (12,), (48, 192)]
    return [(3141, 48), (64, 48), *12 * [*block, (3,)], (3,), (3,)]


@dataclasses.dataclass(frozen=True)
class Setup:
    """The first of two sites."""

    shapes: list[tuple[int, ...]]
    method: str = "auto"
    interval: int = 2
    gpus: int = 1
    is_sharded: bool = False
    dtype: torch.dtype = torch.float32
    offload: bool | None = None
    has_adam: bool = False
    first_step: int = 16  # of the interval that is counted; auto has then chosen


def _counts_during(work: Callable[[], object]) -> Counts:
    before = gpus.counts()
    work()
    counts: Counts = gpus.counts()
    counts.subtract(before)
    return counts


def _work(setup: Setup, folder: str) -> dict[str, float]:
    _device._CHUNK //= SCALE
    _compressors._SLAB //= SCALE
    model = nn.Module()
    model.tensors = nn.ParameterList(torch.full(shape, 0.01) for shape in setup.shapes)
    size = sum(tensor.numel() for tensor in model.parameters())
    model.to("cuda", setup.dtype)
    if setup.is_sharded:
        fully_shard(model)
    elif setup.gpus > 1:
        model = nn.parallel.DistributedDataParallel(model, init_sync=False)
    torch.manual_seed(sum(folder.encode()))
    for parameter in model.parameters():
        parameter.grad = torch.randn_like(parameter)
    kind = torch.optim.Adam if setup.has_adam else torch.optim.SGD
    inner = kind(model.parameters(), 0.01, foreach=True)
    inner.step()
    plain_step = _counts_during(inner.step)
    plain_bytes = torch.cuda.memory_stats()["requested_bytes.all.current"]
    settings = {"mixing.every_steps": setup.interval, "min_workers": 2}
    settings["mixing.grace_seconds"] = 600
    if setup.method == "auto":
        settings["algorithm.config.delay"] = max(1, setup.interval // 16)
    optimizer = starling.Optimizer(
        model, setup.method, inner, set=settings, site=folder, offload=setup.offload
    )
    counts = Counts()
    for step in steps_without_average(optimizer, setup.first_step + setup.interval):
        of_step = _counts_during(optimizer.step)
        if step >= setup.first_step:
            counts.update(of_step)
            counts.subtract(plain_step)
    counts["held_bytes"] = torch.cuda.memory_stats()["requested_bytes.all.current"] - plain_bytes
    optimizer.close()
    return {name: count / size if "bytes" in name else count for name, count in counts.items()}


def count(setup: Setup) -> Counts:
    """Returns the counts of the first GPU beyond plain steps. Bytes are per parameter."""
    with site_jobs.sites(2) as sites:
        for site in range(2):
            work = functools.partial(_work, setup, sites.folder(site))
            sites.start(str(site), setup.gpus, work)
        return collections.Counter(sites.results("0")[0])
