"""Counts what a process has trained on, which is its weight in the next outer step."""

import dataclasses
import math

from starling import _warnings
from starling._errors import ConfigError


@dataclasses.dataclass
class TokenCounter:
    """The tokens that a process has reported with add_tokens() since the last mixing."""

    are_taken: bool  # whether the algorithm can weight workers by their tokens
    are_weights: bool  # whether it does, on which all workers agree before their first step
    are_given: bool = False  # whether this process's script reports tokens
    count: float = 0

    def add(self, tokens: float, is_first_step: bool) -> None:
        try:
            number = float(tokens)
        except (TypeError, ValueError, RuntimeError):
            number = math.nan
        if not 0 <= number < math.inf:
            raise ConfigError(f"add_tokens() takes a number that is at least 0, not {tokens!r}")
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
