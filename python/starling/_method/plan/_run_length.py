"""The total that a script gives to steps()."""

import math

from starling._base._errors import ConfigError

# No run is that long, so a larger total, such as sys.maxsize, stands for "no end".
_ENDLESS = 2**62


def check_total(total: object) -> None:
    if isinstance(total, bool) or not isinstance(total, int | float) or not 0 <= total <= math.inf:
        raise ConfigError(f"steps() takes the number of steps of the whole run, not {total!r}")


def known_steps(total: float) -> int:
    """Returns the run's number of steps, or 0 if it has no end."""
    return math.ceil(total) if total < _ENDLESS else 0
