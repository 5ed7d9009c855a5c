"""The result of one check of method="auto"."""

from typing import NamedTuple

import torch
import torch.distributed as dist

OK = "ok"
FAILED = "failed"
SKIPPED = "skipped"


class Verdict(NamedTuple):
    """Users publish `detail`, so it holds only fixed words and numbers."""

    status: str
    detail: str

    def of_job(self) -> "Verdict":
        """Returns the first failure of any process, or else this verdict. All processes call it."""
        verdicts = [self] * dist.get_world_size()
        dist.all_gather_object(verdicts, self)
        return next((one for one in verdicts if one.status == FAILED), self)


def count_unequal(first: torch.Tensor, second: torch.Tensor) -> int:
    """Counts the elements whose bits differ, so 0 differs from -0."""
    first_bytes = first.view(torch.uint8).view(len(first), -1)
    second_bytes = second.view(torch.uint8).view(len(second), -1)
    return int((first_bytes != second_bytes).any(1).sum())
