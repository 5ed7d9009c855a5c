"""split_epochs=: the sites divide each global batch, so that an epoch is one pass of the run."""

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy

from starling._base import _warnings
from starling._base._errors import ConfigError


class BatchPart(NamedTuple):
    """A site's examples within the global batch of a step."""

    first: int
    size: int
    global_size: int


def _is_share(value: object) -> bool:
    return isinstance(value, int | numpy.integer) and not isinstance(value, bool) and int(value) > 0


def warn_of_whole_epochs(where: str) -> None:
    _warnings.warn(
        "each site reads all examples in an epoch, so further sites do not shorten it. "
        f"Pass split_epochs=True {where} to divide the examples, or False to keep this"
    )


class EpochSplit:
    """The sites' shares. They are fixed, because a schedule needs its length before sites meet."""

    def __init__(self, shares: Sequence[int], site: int) -> None:
        divisor = math.gcd(*shares)
        self._shares = [int(share) // divisor for share in shares]
        self._site = site
        self._has_warned = False

    @classmethod
    def from_option(
        cls, option: object, site: int, sites: int, may_grow: bool = True
    ) -> "EpochSplit | None":
        """With `may_grow`, the option may also have shares for sites that are added later."""
        if option is None or option is False:
            return None
        shares = [1] * sites if option is True else option
        if not isinstance(shares, list | tuple) or not all(map(_is_share, shares)):
            raise ConfigError(
                "split_epochs is True, False or a list of each site's examples per step, not "
                f"{option!r}"
            )
        if len(shares) != sites and not may_grow:
            raise ConfigError(
                f"split_epochs={option!r} needs one share for each of this job's {sites} workers"
            )
        if site >= len(shares):
            raise ConfigError(f"split_epochs={option!r} has no share for site {site}")
        return cls(shares, site)

    def part(self, examples_per_step: int) -> BatchPart:
        unit, remainder = divmod(examples_per_step, self._shares[self._site])
        if remainder:
            raise ConfigError(
                f"site {self._site} trains on {examples_per_step} examples per step, which does "
                f"not fit the proportions {self.describe()} of split_epochs; list each site's "
                "examples per step"
            )
        first = unit * sum(self._shares[: self._site])
        return BatchPart(first, examples_per_step, unit * sum(self._shares))

    def describe(self) -> str:
        return ":".join(map(str, self._shares))

    def warn_of_absent_sites(self, members: list[int]) -> None:
        if self._has_warned or not members or len(members) >= len(self._shares):
            return
        self._has_warned = True
        absent = min(set(range(len(self._shares))).difference(members))
        _warnings.warn(
            f"while site {absent} is away, split_epochs leaves its examples out of the epoch. To "
            f'wait for it, pass set={{"min_workers": {len(self._shares)}}}'
        )
