"""Keeps the models of Lightning's WeightAveraging and SWA callbacks equal in all workers."""

from typing import Any

import torch
import torch.distributed as dist

from starling._base._errors import ConfigError
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle


class MovingAverages:
    """The callbacks' moving averages.

    They are linear in the weights, so their mean is the moving average of the workers' mean, and
    replacing them by it at any time changes no later mean.
    """

    def __init__(self, trainer: Any, model: DataParallel, is_site: bool) -> None:
        self._group = model.process_group
        self._device = model.device
        self._callbacks = [one for one in trainer.callbacks if hasattr(one, "_average_model")]
        if TrainingHandle(model).facts.workers_are_equal:
            self._callbacks = []
        is_sharded = any(hasattr(parameter, "to_local") for parameter in model.parameters())
        if self._callbacks and (is_site or is_sharded):
            raise ConfigError(
                f"{type(self._callbacks[0]).__name__} would give validations and checkpoints a "
                "moving average of one worker's model, because Starling averages it only within "
                "one job and without FSDP2. Leave it out, and average saved checkpoints instead"
            )

    def average(self) -> None:
        """All processes call it."""
        for callback in self._callbacks:
            model = callback._average_model
            if isinstance(model, torch.nn.Module):
                trained = [tensor for tensor in model.parameters() if tensor.requires_grad]
                self._average_tensors([*trained, *model.buffers()])

    def _average_tensors(self, tensors: list[torch.Tensor]) -> None:
        for tensor in tensors:
            if tensor.is_floating_point() and 0 not in tensor.stride():
                dtype = torch.promote_types(tensor.dtype, torch.float32)
                total = tensor.detach().to(self._device, dtype, copy=True).contiguous()
                dist.all_reduce(total, group=self._group)
                tensor.data.copy_(total / self._group.size())
