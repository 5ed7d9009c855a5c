"""Keeps an average from mixing buffers whose rows mean different things at each worker.

A codebook that each worker fills from its own batch is one. The mean of unrelated rows is no
codebook at all, so its module gets the buffers of one worker, as under DDP.
"""

import torch

from starling._base import _warnings
from starling._method.engine._session import Session

# The workers' variance around their mean, over the variance within that mean. It is at least 1 for
# unrelated rows.
_LARGEST_DISAGREEMENT = 0.1


def _is_table(buffer: torch.Tensor) -> bool:
    """Vectors, such as batch norm statistics, have the same meaning everywhere."""
    return sum(size > 1 for size in buffer.shape) > 1


def _variation(table: torch.Tensor) -> float:
    """Returns the squared norm without what all rows or all columns have in common."""
    matrix = table.squeeze().flatten(0, -2).to("cpu", torch.float64)
    centered = matrix - matrix.mean(0)
    centered -= centered.mean(1, keepdim=True)
    return float(centered.square().sum())


class AlignedAverage:
    """Averages the buffers, and then replaces the means that are meaningless."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._told: set[str] = set()

    def _tables(self) -> dict[str, torch.Tensor]:
        buffers = self._session.buffers.named_averaged_buffers()
        return {name: buffer for name, buffer in buffers.items() if _is_table(buffer)}

    def _in_modules_of(self, names: list[str]) -> dict[str, torch.Tensor]:
        """A module's other buffers, such as a codebook's counts, belong to the same rows."""
        modules = {name.rpartition(".")[0] for name in names}
        buffers = self._session.buffers.named_averaged_buffers().items()
        return {name: buffer for name, buffer in buffers if name.rpartition(".")[0] in modules}

    def average(self, counted: list[int]) -> None:
        """All workers call it with the same list of those whose buffers count."""
        session = self._session
        counts = session.plan.worker in counted
        tables = self._tables()
        if not tables:
            session.buffers.average(session.comm, counts=counts)
            return
        is_source = session.plan.worker == counted[0]
        candidates = self._in_modules_of([*tables]) if is_source else {}
        originals = {name: buffer.to("cpu", copy=True) for name, buffer in candidates.items()}
        mean_variations = self._mean_variations(tables, counts)
        session.buffers.average(session.comm, counts=counts)
        unaligned = [
            name
            for name, table in tables.items()
            if mean_variations[name] > (1 + _LARGEST_DISAGREEMENT) * _variation(table)
        ]
        if not unaligned:
            return
        replaced = self._in_modules_of(unaligned)
        if is_source:
            for name, buffer in replaced.items():
                buffer.copy_(originals[name])
        session.buffers.average(session.comm, counts=is_source, only=[*replaced.values()])
        self._tell(unaligned, counted[0])

    def _mean_variations(self, tables: dict[str, torch.Tensor], counts: bool) -> dict[str, float]:
        own = torch.tensor(
            [1, *map(_variation, tables.values())], dtype=torch.float64, device="cpu"
        )
        sums = self._session.comm.sum(own if counts else own.zero_())
        return dict(zip(tables, (sums[1:] / sums[0]).tolist(), strict=True))

    def _tell(self, names: list[str], source: int) -> None:
        session = self._session
        untold = [name for name in names if name not in self._told]
        self._told.update(untold)
        if untold and session.mesh.is_first:
            _warnings.warn(
                f"the rows of the buffer {untold[0]} differ between the workers, as those of a "
                "codebook do, so their mean would be meaningless. Modules with such a buffer get "
                f"the buffers of {session.name_of(source)}. To train one codebook together, make "
                "it a parameter"
            )
