"""Counts what a process has trained on, which is its weight in the next outer step."""

import dataclasses
import math
from typing import Any

from starling import _warnings
from starling._errors import ConfigError


@dataclasses.dataclass
class TokenCounter:
    are_taken: bool  # by the algorithm
    are_weights: bool  # All workers agree on it before their first step.
    are_given: bool = False  # by this process's script
    count: float = 0  # since the last mixing

    def add(self, tokens: Any, is_first_step: bool) -> None:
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
        self.count += number if self.are_taken else 0

    def agree(self, any_worker_gives: bool) -> None:
        self.are_weights |= self.are_taken and any_worker_gives

    def restart(self, count: float = 0) -> None:
        self.count = count
        self.are_given |= count > 0
