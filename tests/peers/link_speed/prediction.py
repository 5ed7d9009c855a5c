"""Reads what method="auto" expects from the messages that it has printed."""

import re
from typing import NamedTuple

_GOODPUT = re.compile(r"expected goodput of (\d+\.\d+)")
_SPEEDUP = re.compile(r"fastest worker alone is (\d+\.\d+)")
_RANGE = re.compile(r"lies between (\d+\.\d+) and (\d+\.\d+)")
_CHOICE = "auto has chosen"


class Prediction(NamedTuple):
    """What auto has printed with its last choice. A figure that it has left out is None."""

    goodput: float | None
    speedup: float | None
    speedup_range: tuple[float, float] | None

    @classmethod
    def parse(cls, messages: list[str]) -> "Prediction":
        choices = [message for message in messages if _CHOICE in message]
        last = choices[-1] if choices else ""
        goodput = _GOODPUT.search(last)
        speedup = _SPEEDUP.search(last)
        limits = _RANGE.search(last)
        return cls(
            float(goodput[1]) if goodput else None,
            float(speedup[1]) if speedup else None,
            (float(limits[1]), float(limits[2])) if limits else None,
        )

    def covers(self, speedup: float) -> bool | None:
        if self.speedup_range is None:
            return None
        low, high = self.speedup_range
        return low <= speedup <= high
