"""Adds up norms and tokens over the processes of one worker."""

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING

import torch
import torch.distributed as dist

from starling._base._errors import ConfigError
from starling._base.gpu import _batches
from starling._comm._accounting import totals
from starling._comm._worker_mesh import ranks_of
from starling._model._parameters import Parameters, is_sharded

if TYPE_CHECKING:
    from torch.distributed.device_mesh import DeviceMesh


def _replica_count(parameter: torch.Tensor, processes: int) -> int:
    """Returns in how many processes each of a parameter's values lies."""
    if not is_sharded(parameter):
        return processes
    sizes = zip(parameter.device_mesh.shape, parameter.placements, strict=True)
    return math.prod(size for size, placement in sizes if placement.is_replicate())


class SumOverShards:
    """Sums a squared norm and a token count over the processes of one worker.

    It implements the engine's Worker::sum_over_shards on the script's own process groups.
    """

    def __init__(
        self, group: "dist.ProcessGroup | DeviceMesh", parameters: Parameters, takes_norms: bool
    ) -> None:
        self._groups = [group] if isinstance(group, dist.ProcessGroup) else group.get_all_groups()
        self._is_sharded = parameters.sharded
        self._device = parameters.device
        processes = len(ranks_of(group))
        replica_counts = (
            {_replica_count(parameter, processes) for parameter in parameters.params}
            if takes_norms
            else {1}
        )
        if len(replica_counts) > 1:
            raise ConfigError(
                "outer_clip_norm, norm_penalty and reject_above need the norm of the whole model, "
                "so all parameters must be sharded over equally many processes"
            )
        self._replica_count = min(replica_counts)

    def __call__(self, squares: float, tokens: float | None) -> tuple[float, float]:
        if tokens is None and not self._is_sharded:
            return squares, 0
        all_squares, all_tokens = self.totals([squares, tokens or 0])
        return all_squares / self._replica_count, all_tokens

    def totals(self, values: Sequence[float]) -> list[float]:
        """Returns the sums of any numbers over the worker's processes."""
        sums = torch.tensor(values, dtype=torch.float64, device="cpu")
        for group in self._groups:
            is_on_host = "gloo" in str(dist.get_backend(group))
            local_sums = sums if is_on_host else _batches.upload(sums, self._device)
            parts = [torch.empty_like(local_sums) for _ in range(dist.get_world_size(group))]
            with totals.waiting():
                dist.all_gather(parts, local_sums, group)  # An all-reduce would add in any order.
            sums = torch.stack(parts).cpu().sum(0)
        return sums.tolist()

    def total(self, value: float) -> float:
        return self.totals([value])[0]
