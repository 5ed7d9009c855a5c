"""Hugging Face's Accelerate, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import functools
import os
from collections.abc import Iterator
from typing import Any

import torch
from torch.nn.parallel import DistributedDataParallel

from starling import _config, _torch_internals
from starling._errors import ConfigError
from starling._loop._data_parallel import DataParallel
from starling._loop._wrapped import Reducing
from starling._loop.model import _adoption

_TESTED = "accelerate 1.16"
_NEEDS = [("accelerate:Accelerator.__init__", "_optimizers", "save_state() will fail")]


@contextlib.contextmanager
def _in_place_of_ddp(made: list[DataParallel], **options: Any) -> Iterator[None]:
    """Inside, a framework's DistributedDataParallel is a DataParallel, and is added to `made`."""

    class Substitute(type):
        def __call__(cls, *arguments: Any, **of_ddp: Any) -> DataParallel:
            made.append(DataParallel(*arguments, **{**of_ddp, **options}))
            return made[-1]

        def __instancecheck__(cls, instance: Any) -> bool:
            return isinstance(instance, DistributedDataParallel)

    torch.nn.parallel.DistributedDataParallel = Substitute("DistributedDataParallel", (), {})
    try:
        yield
    finally:
        torch.nn.parallel.DistributedDataParallel = DistributedDataParallel


def _own_file(accelerator: Any, folder: str) -> str:
    return os.path.join(folder, f"starling_{accelerator.process_index}.pt")


def _checkpoint_each_worker(accelerator: Any, wrappers: list[DataParallel]) -> None:
    """Accelerate saves only what process 0 has."""
    loaded_folders: list[str] = []

    def save(_: Any, weights: list[dict[str, Any]], folder: str) -> None:
        if all(isinstance(wrapper._own, Reducing) for wrapper in wrappers):
            return
        states = [optimizer.state_dict() for optimizer in accelerator._optimizers]
        torch.save(states, _own_file(accelerator, folder))
        with contextlib.ExitStack() as stack:
            for wrapper in wrappers:
                stack.enter_context(wrapper.averaged())
            for own in weights:  # They share the models' memory.
                copies: dict[Any, torch.Tensor] = {}  # so that tied weights stay tied
                for name, tensor in own.items():
                    own[name] = copies.setdefault((tensor.data_ptr(), tensor.shape), tensor.clone())

    plain_load = accelerator.load_state

    @functools.wraps(plain_load)
    def load_state(*arguments: Any, **options: Any) -> Any:
        result = plain_load(*arguments, **options)
        if os.path.exists(file := _own_file(accelerator, loaded_folders.pop())):
            states = torch.load(file, map_location="cpu", weights_only=True)
            for optimizer, state in zip(accelerator._optimizers, states, strict=True):
                _adoption.unwrapped(optimizer).load_state_dict(state)
        return result

    accelerator.register_save_state_pre_hook(save)
    accelerator.register_load_state_pre_hook(lambda _, folder: loaded_folders.append(folder))
    accelerator.load_state = load_state


def prepare(accelerator: Any, *objects: Any, method: _config.Config, **options: Any) -> Any:
    """Takes the place of `accelerator.prepare`, and puts models into `starling.DataParallel`.

        model, optimizer, loader = starling.accelerate.prepare(
            accelerator, model, optimizer, loader, method="methods/diloco")

    `accelerator.save_state` then saves the average as the model, and a file with each worker's own
    state, from which `load_state` resumes exactly.

    Args:
        accelerator: An `accelerate.Accelerator` for several GPUs or CPU processes.
        *objects: What `accelerator.prepare` takes.
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Further arguments of `starling.DataParallel`, such as `set`.
    """
    kind = accelerator.distributed_type.value
    if not kind.startswith("MULTI_") or getattr(accelerator, "parallelism_config", None):
        raise ConfigError(
            f"Starling takes the place of DistributedDataParallel, and this Accelerator is {kind}; "
            "start several processes, without DeepSpeed, FSDP or a parallelism_config"
        )
    _torch_internals.expect(_NEEDS, _TESTED)
    if not hasattr(accelerator, "_starling_wrappers"):
        accelerator._starling_wrappers = []
        _checkpoint_each_worker(accelerator, accelerator._starling_wrappers)
    with _in_place_of_ddp(accelerator._starling_wrappers, method=method, **options):
        prepared = accelerator.prepare(*objects)
    for one in prepared if len(objects) != 1 else [prepared]:
        if isinstance(one, torch.nn.Module) and any(
            type(module) is DistributedDataParallel for module in one.modules()
        ):
            raise ConfigError(
                "Accelerate has put a model into plain DistributedDataParallel, which would ignore "
                "the method. Pass the model before accelerator.prepare() gets it; if you did, "
                f"install {_TESTED}, with which Starling is tested"
            )
    return prepared
