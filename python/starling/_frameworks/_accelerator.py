"""What the adapters of Accelerate and of the Trainer both do with an Accelerator."""

import contextlib
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base import _warnings
from starling._base._errors import RunError
from starling._comm._script_collectives import leave_to_adapter
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._loop._training_mixin import TrainingMixin

if TYPE_CHECKING:
    from accelerate import Accelerator


@contextlib.contextmanager
def in_place_of_ddp(wrappers: list[DataParallel], **options: Any) -> Iterator[None]:
    """Makes a framework construct DataParallel instead of DDP, and appends each to `wrappers`."""

    class Substitute(type):
        """A metaclass whose class constructs DataParallel, but acts as DDP in isinstance()."""

        def __call__(cls, *arguments: Any, **ddp_options: Any) -> DataParallel:
            wrappers.append(DataParallel(*arguments, **{**ddp_options, **options}))
            return wrappers[-1]

        def __instancecheck__(cls, instance: object) -> bool:
            return isinstance(instance, DistributedDataParallel)

    substitute = Substitute("DistributedDataParallel", (), {})
    torch.nn.parallel.DistributedDataParallel = substitute  # type: ignore[assignment, misc]
    try:
        yield
    finally:
        torch.nn.parallel.DistributedDataParallel = DistributedDataParallel  # type: ignore[misc]


@contextlib.contextmanager
def averaged_for(
    call: str, runs: Iterable[TrainingMixin], evaluates: bool = False, is_final: bool | None = None
) -> Iterator[None]:
    """Enters averaged() of all runs, and names the script's `call` if that fails.

    Under DDP one process may make such a call alone, but averaging needs all of them.
    """
    with contextlib.ExitStack() as stack:
        try:
            for run in runs:
                stack.enter_context(TrainingHandle(run).average_of_step(evaluates, is_final))
        except RunError as error:
            raise RunError(
                f"{call} could not average the workers' models. Every process must call it, not "
                f"only the main one. The cause: {error}"
            ) from error
        yield


def warn_if_dispatched(
    accelerator: "Accelerator", loader: object, runs: Iterable[TrainingMixin]
) -> bool:
    """Warns if process 0 dispatches batches during local steps, and returns whether it does."""
    if not any(kind.__name__ == "DataLoaderDispatcher" for kind in type(loader).__mro__):
        return False
    leave_to_adapter("_fetch_batches")
    has_local_steps = any(TrainingHandle(run).has_local_steps for run in runs)
    if has_local_steps and accelerator.is_main_process:
        _warnings.warn(
            "process 0 reads all batches and sends them to the others, so workers communicate in "
            "every local step. Set dispatch_batches=False in the Trainer's accelerator_config or "
            "in Accelerate's DataLoaderConfiguration"
        )
    return has_local_steps
