"""Counts what a process has trained on, which is its weight in the next outer step."""

import dataclasses
import math

from starling._base import _warnings
from starling._base._errors import ConfigError


def checked_count(tokens: float) -> float:
    try:
        number = float(tokens)
    except (TypeError, ValueError, RuntimeError):
        number = math.nan
    if not 0 <= number < math.inf:
        raise ConfigError(f"add_tokens() takes a number that is at least 0, not {tokens!r}")
    return number


@dataclasses.dataclass
class TokenCounter:
    """The tokens that a process has reported with add_tokens() since the last mixing."""

    are_taken: bool  # whether the algorithm can weight workers by their tokens
    are_weights: bool  # whether it does, on which all workers agree before their first step
    are_given: bool = False  # whether this process's script reports tokens
    count: float = 0
    examples_per_step: int = 0  # A framework's default weight, for a script that gives no tokens.
    _has_given_up_examples: bool = False
    _weighted: set[int] = dataclasses.field(default_factory=set)  # the sites seen with a weight

    def set_examples_per_step(self, examples: int) -> None:
        if not self._has_given_up_examples:
            self.examples_per_step = examples

    def weight(self, steps: int) -> float:
        """Returns this process's weight in an outer step, if it has trained for `steps`."""
        return self.count if self.are_given else self.examples_per_step * steps

    def check_partners(
        self, shares: list[float], norms: list[float], rejections: list[int]
    ) -> None:
        """Gives up the default weight if a site has none, which would otherwise never count."""
        self._weighted.update(site for site, share in enumerate(shares) if share)
        trained = {site for site, norm in enumerate(norms) if 0 < norm < math.inf}
        rejected = {site for site, count in enumerate(rejections) if count}
        unweighted = trained - self._weighted - rejected
        if not (unweighted and any(shares)):
            return
        self._has_given_up_examples = True
        self.examples_per_step = 0
        _warnings.warn(
            f"site {min(unweighted)} reports neither tokens nor examples, so it had no weight in "
            "the last outer step. From now on this site does not count its examples either. Call "
            "add_tokens() at all sites, or pass equal_weights=True"
        )

    def add(self, tokens: float, is_first_step: bool) -> None:
        number = checked_count(tokens)
        if self.are_taken and not (self.are_weights or is_first_step):
            raise ConfigError(
                "call add_tokens() from the first step on, before step(), if only with 0"
            )
        if not (self.are_taken or self.are_given):
            _warnings.warn(
                "add_tokens() has no effect, because this method weighs all workers alike; the "
                "outer step of diloco follows it, unless that is eager"
            )
        self.are_given = True
        if self.are_taken:
            self.count += number

    def agree(self, any_worker_gives: bool) -> None:
        self.are_weights |= self.are_taken and any_worker_gives

    def restart(self, count: float = 0) -> None:
        self.count = count
        self.are_given |= count > 0
