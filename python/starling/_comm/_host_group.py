"""Small collectives between the hosts of some processes, which hold up no GPU."""

import datetime
import hashlib
import weakref
from typing import TypeVar

import torch
import torch.distributed as dist

from starling._base import _torch_internals

_T = TypeVar("_T")

# By the job's default group, and then by their ranks.
_groups: "weakref.WeakKeyDictionary[dist.ProcessGroup, dict[str, dist.ProcessGroup]]" = (
    weakref.WeakKeyDictionary()
)


class HostGroup:
    """A gloo group of `ranks`, which only these processes construct, all together."""

    def __init__(self, ranks: list[int], device: torch.device) -> None:
        self._ranks = sorted(ranks)
        name = "starling-hosts-" + hashlib.sha256(repr(self._ranks).encode()).hexdigest()[:16]
        known = _groups.setdefault(_torch_internals.default_group(), {})
        if name not in known:
            timeout = datetime.timedelta(seconds=_torch_internals.default_timeout(device))
            known[name] = _torch_internals.new_group_among(
                self._ranks, name, timeout or None, "gloo"
            )
        self._group = known[name]

    def gather(self, row: torch.Tensor, ranks: list[int] | None = None) -> torch.Tensor:
        """Returns the table of the rows of `ranks`, by default of all."""
        table = row.new_zeros(len(self._ranks), len(row))
        table[self._group.rank()] = row
        dist.all_reduce(table, group=self._group)
        return table if ranks is None else table[[*map(self._ranks.index, ranks)]]

    def gather_objects(self, value: _T) -> dict[int, _T]:
        """Returns every process's value by its rank."""
        values = [value] * len(self._ranks)
        dist.all_gather_object(values, value, self._group)
        return dict(zip(self._ranks, values, strict=True))
