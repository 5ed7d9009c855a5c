"""Tells which processes of a job share a node, under torchrun, srun and mpirun."""

import math
import os
import socket
from collections.abc import Mapping
from typing import NamedTuple


class ProcessLocation(NamedTuple):
    """Where a process runs, as far as it can tell by itself."""

    host: str
    node_id: str  # from the launcher, since containers may share a host name
    processes: int  # on its node, or 0 if the launcher does not say

    @classmethod
    def of_process(cls) -> "ProcessLocation":
        node = os.environ.get("GROUP_RANK", os.environ.get("SLURM_NODEID", ""))
        processes = os.environ.get("LOCAL_WORLD_SIZE", "")
        return cls(socket.gethostname(), node, int(processes) if processes.isdecimal() else 0)

    def with_node_of(self, rank: int) -> "ProcessLocation":
        """Names the node if the launcher does not, for a caller that sees only some ranks."""
        if self.node_id or not self.processes:
            return self
        return self._replace(node_id=str(rank // self.processes))


def _cut(ranks: list[int], size: int) -> list[list[int]]:
    return [ranks[first : first + size] for first in range(0, len(ranks), size)]


def ranks_by_node(places: Mapping[int, ProcessLocation]) -> list[list[int]]:
    """Takes each rank's place, in the order of the ranks."""
    by_place: dict[ProcessLocation, list[int]] = {}
    for rank, place in places.items():
        by_place.setdefault(place, []).append(rank)
    nodes = [_cut(ranks, place.processes or len(ranks)) for place, ranks in by_place.items()]
    return sorted(node for of_place in nodes for node in of_place)


def index_by_rank(nodes: list[list[int]]) -> list[int]:
    by_rank = {rank: index for index, node in enumerate(nodes) for rank in node}
    return [index for _, index in sorted(by_rank.items())]


def equal_parts(nodes: list[list[int]]) -> list[list[int]]:
    """Cuts unequal nodes into the largest parts of one size."""
    size = math.gcd(*map(len, nodes))
    return sorted(part for node in nodes for part in _cut(node, size))


def consecutive_ranks_per_node(places: Mapping[int, ProcessLocation]) -> int:
    """Returns the n for which the engine may take the k-th process to be on node k / n.

    If no n fits, as when a launcher deals the ranks round the nodes, all count as one node.
    """
    parts = equal_parts(ranks_by_node(places))
    is_consecutive = [rank for part in parts for rank in part] == [*places]
    return len(parts[0]) if is_consecutive else len(places)
