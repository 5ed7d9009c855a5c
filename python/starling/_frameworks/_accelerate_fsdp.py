"""Makes Accelerate's FSDP2 shard a model inside each worker, and not replicate it across them."""

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
import torch.distributed as dist

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._loop._data_parallel import DataParallel
from starling._loop._training_mixin import TrainingMixin

if TYPE_CHECKING:
    from accelerate import Accelerator

_SHARD_DIMENSION = "dp_shard_cp"
_USE_FSDP2 = (
    'Use FSDP2, which shards as ZeRO-3 does: fsdp=True and fsdp_config={"version": 2} for the '
    "Trainer, or `distributed_type: FSDP` and `fsdp_version: 2` in Accelerate's config. For "
    "ZeRO-2, also set reshard_after_forward to false"
)


def is_on(accelerator: "Accelerator") -> bool:
    return bool(getattr(accelerator, "is_fsdp2", False))


def _config(accelerator: "Accelerator") -> Any:
    return getattr(accelerator, "parallelism_config", None)


def check(accelerator: "Accelerator", is_site: bool) -> None:
    """Refuses the kinds of sharding that Starling cannot follow."""
    refused = {"DEEPSPEED": "DeepSpeed (deepspeed=)", "FSDP": "FSDP1 (fsdp_version 1)"}
    kind = accelerator.distributed_type.value
    if not is_on(accelerator):
        if kind in refused:
            raise ConfigError(f"Starling does not support {refused[kind]}. {_USE_FSDP2}")
        return
    config = _config(accelerator)
    for name in "tp_size", "cp_size", "sp_size":
        if getattr(config, name, 1) > 1:
            raise ConfigError(
                f"Starling does not support {name} in a parallelism_config; set only dp_shard_size "
                "and dp_replicate_size"
            )
    if config and config.dp_replicate_size > 1 and config.dp_shard_size == 1:
        raise ConfigError("with dp_shard_size=1 nothing is sharded; raise it, or leave out FSDP")
    offload = type(accelerator.state.fsdp_plugin.cpu_offload).__name__
    if offload == "CPUOffloadPolicy" and accelerator.device.type != "cpu":
        raise ConfigError(
            "Starling does not support FSDP's cpu_offload (fsdp_offload_params), because a worker "
            "exchanges its shards from the GPU; turn it off"
        )
    if not (is_site or _has_several_workers(accelerator)) and accelerator.is_main_process:
        _warnings.warn(
            "FSDP2 shards the model over the whole job, which is thus one worker. Set "
            "dp_replicate_size in the parallelism_config to the number of workers, or pass site="
        )


def _has_several_workers(accelerator: "Accelerator") -> bool:
    return getattr(_config(accelerator), "dp_replicate_size", 1) > 1


def worker_group(accelerator: "Accelerator", is_site: bool) -> "dist.ProcessGroup | None":
    """Returns the argument `group` of starling.DataParallel, which finds several workers itself."""
    return None if is_site or _has_several_workers(accelerator) else dist.group.WORLD


@contextlib.contextmanager
def sharding_inside_workers(accelerator: "Accelerator", is_site: bool) -> Iterator[None]:
    if is_site or not _has_several_workers(accelerator):
        yield
        return
    config = _config(accelerator)
    config_class = type(config)
    overrides = {"fsdp_dim_names": [_SHARD_DIMENSION]}
    config.__class__ = type(config_class.__name__, (config_class,), overrides)
    try:
        yield
    finally:
        config.__class__ = config_class  # The Trainer pickles it.


def add_wrapper_methods(model: torch.nn.Module, wrapper: DataParallel) -> None:
    """Gives a sharded model averaged() and the like, since FSDP2 returns no wrapper."""

    def forwarded(name: str) -> property:
        return property(lambda self: getattr(self.starling, name))

    names = [name for name in vars(TrainingMixin) if not name.startswith("_")]
    members: dict[str, object] = {
        name: forwarded(name) for name in names if not hasattr(model, name)
    }
    members["__module__"] = type(model).__module__
    vars(model).update(starling=wrapper)  # It must not become a submodule.
    model.__class__ = type(type(model).__name__, (type(model),), members)
