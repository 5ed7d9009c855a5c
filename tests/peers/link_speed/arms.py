"""The ways to train that the benchmark compares, with the settings that each is given."""

import functools
import itertools
from collections.abc import Callable
from typing import Any, NamedTuple

import starling
import torch
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import bf16_compress_hook
from torch.distributed.algorithms.ddp_comm_hooks.powerSGD_hook import PowerSGDState, powerSGD_hook
from torch.nn.parallel import DistributedDataParallel

from tests.peers.link_speed import llama, torchft_arm
from tests.peers.link_speed.results import ALONE, AUTO, SITES, TORCHFT
from tests.peers.link_speed.worker import Worker
from tests.peers.payoff.sites import site_folder

# The default of 25 MB is more than the whole model, so little would overlap with the backward pass.
_DDP = {"bucket_cap_mb": 1, "gradient_as_bucket_view": True}
# With more than one bucket, PowerSGD's hook hangs on gloo.
_DDP_IN_ONE_BUCKET = {"bucket_cap_mb": 1024, "gradient_as_bucket_view": True}
_POWERSGD = {
    "matrix_approximation_rank": 4,
    "start_powerSGD_iter": 2,  # the earliest that error feedback and warm starts allow
    "batch_tensors_with_same_shape": True,
}
# Its one bucket travels during the whole next step. With two workers all its graphs are complete.
_DECENT_DP = {"topology": "complete"}
# docs/choosing.md gives the window and beta1 for two workers. The rest is as in the task's AdamW.
_ACCUM_ADAMW: dict[str, Any] = {"window": 2, "betas": (0.82, 0.99), "weight_decay": 0.1}


def _train_alone(worker: Worker) -> None:
    worker.train(worker.net, worker.new_optimizer(worker.net.parameters()))


def _train_auto_in_one_job(worker: Worker) -> None:
    """Changes only the wrapper of a DDP script, so auto does not know the run's length."""
    worker.settings = {"method": "auto", "loop": "range(steps)"}
    if isinstance(worker.task, llama.ShardedLlama):
        llama.shard(worker.net)
    model = starling.DataParallel(worker.net, method="auto")
    worker.train(model, worker.new_optimizer(model.parameters()))
    _finish_auto(worker, model)


def _train_auto_at_sites(worker: Worker) -> None:
    waits_for_both = {"min_workers": 2}
    worker.settings = {"method": "auto", "set": waits_for_both, "loop": "model.steps(steps)"}
    folder = site_folder(worker.rank)
    model = starling.DataParallel(worker.net, method="auto", site=folder, set=waits_for_both)
    optimizer = worker.new_optimizer(model.parameters())
    # The loop stops short of the step that averages, which is timed apart.
    steps = itertools.islice(model.steps(worker.run.steps + 1), worker.run.steps)
    worker.train(model, optimizer, steps)
    _finish_auto(worker, model)


def _finish_auto(worker: Worker, model: starling.DataParallel) -> None:
    worker.details["waiting_seconds"] = model.metrics().get("waiting_seconds")
    worker.details["choices"] = model.history.get("choice", [])
    model.average()
    worker.kept_open.append(model)


def _train_auto(worker: Worker) -> None:
    link = worker.run.link
    if link is not None and link.layout == SITES:
        _train_auto_at_sites(worker)
    else:
        _train_auto_in_one_job(worker)


def _train_ddp_with_defaults(worker: Worker) -> None:
    model = DistributedDataParallel(worker.net)
    worker.train(model, worker.new_optimizer(model.parameters()))


def _train_ddp(worker: Worker) -> None:
    worker.settings = _DDP
    model = DistributedDataParallel(worker.net, **_DDP)
    worker.train(model, worker.new_optimizer(model.parameters()))


def _train_ddp_in_bfloat16(worker: Worker) -> None:
    worker.settings = {**_DDP, "hook": "bf16_compress_hook"}
    model = DistributedDataParallel(worker.net, **_DDP)
    # The hook's own name would make DDP ask for NCCL.
    model.register_comm_hook(None, lambda state, bucket: bf16_compress_hook(state, bucket))
    worker.train(model, worker.new_optimizer(model.parameters()))


def _train_hsdp(worker: Worker, reduce_dtype: torch.dtype) -> None:
    worker.settings = {"reduce_dtype": str(reduce_dtype), "reshard_after_forward": False}
    llama.shard(worker.net, reduce_dtype)
    worker.train(worker.net, worker.new_optimizer(worker.net.parameters()))


def _train_powersgd(worker: Worker) -> None:
    worker.settings = {**_DDP_IN_ONE_BUCKET, **_POWERSGD}
    model = DistributedDataParallel(worker.net, **_DDP_IN_ONE_BUCKET)
    model.register_comm_hook(PowerSGDState(None, **_POWERSGD), powerSGD_hook)
    worker.train(model, worker.new_optimizer(model.parameters()))


def _train_decent_dp(worker: Worker) -> None:
    from decent_dp.ddp import DecentralizedDataParallel

    worker.settings = {**_DECENT_DP, "optimizer": "the task's AdamW"}
    model = DecentralizedDataParallel(
        worker.net,
        lambda named: worker.new_optimizer([parameter for _, parameter in named]),
        lambda optimizer: torch.optim.lr_scheduler.LambdaLR(optimizer, worker.rate_factor),
        **_DECENT_DP,
    )
    worker.train(model, optimizer=None)
    model.global_avg(will_revert=False)


def _train_gossip(worker: Worker) -> None:
    method = "gossip_accum_adam"
    worker.settings = {"method": method, "AccumAdamW": _ACCUM_ADAMW}
    model = starling.DataParallel(worker.net, method=method)
    worker.train(model, starling.AccumAdamW(model.parameters(), worker.run.lr, **_ACCUM_ADAMW))
    model.average()
    worker.kept_open.append(model)


class Arm(NamedTuple):
    """A library with its settings."""

    train: Callable[[Worker], None]
    models_per_step: float = 0  # roughly what it sends, which only sizes its short runs
    module: str | None = None  # what it imports from a package that the other arms do not need
    # As under `chrt --batch 0`, which keeps gloo's threads from spinning. Starling sees to its own.
    has_batch_policy: bool = False


SHARDED_PEERS = {
    name: Arm(functools.partial(_train_hsdp, reduce_dtype=dtype), models, has_batch_policy=True)
    for name, dtype, models in [("hsdp", torch.float32, 1), ("hsdp_bf16", torch.bfloat16, 0.5)]
}
CLUSTER_PEERS = {
    **SHARDED_PEERS,
    "ddp_defaults": Arm(_train_ddp_with_defaults, models_per_step=1),
    "ddp": Arm(_train_ddp, models_per_step=1, has_batch_policy=True),
    "ddp_bf16": Arm(_train_ddp_in_bfloat16, models_per_step=0.5, has_batch_policy=True),
    "powersgd": Arm(_train_powersgd, models_per_step=0.05, has_batch_policy=True),
    "decent_dp": Arm(
        _train_decent_dp, models_per_step=1, module="decent_dp.ddp", has_batch_policy=True
    ),
    "gossip": Arm(_train_gossip, models_per_step=0.5),
}
ARMS = {
    ALONE: Arm(_train_alone),
    AUTO: Arm(_train_auto),
    **CLUSTER_PEERS,
    TORCHFT: Arm(torchft_arm.train, module="torchft.local_sgd", has_batch_policy=True),
}
