"""Where a worker's own loop stands, and what may follow."""

import enum


class Phase(enum.Enum):
    IDLE = "between steps"
    BEGUN = "the engine's step has begun, and may have sent the weights"
    REDUCING = "a backward pass hands its buckets to the engine"
    REDUCED = "the engine has ended its step; the script's step() may still be to come"
    AVERAGED = "inside averaged(), which returns to the phase that it found"
    FAILED = "an exception has left the worker out of step with the others"
    CLOSED = "the engine and its process groups are gone"

    @property
    def is_final(self) -> bool:
        return self in (Phase.FAILED, Phase.CLOSED)

    def to(self, following: "Phase") -> "Phase":
        """Returns `following`, which is how every change of phase is made."""
        assert following.is_final or following in _FOLLOWING[self], (self, following)
        return following


# Replacing the engine, as a resume does, leads back to IDLE.
_FOLLOWING = {
    Phase.IDLE: {Phase.IDLE, Phase.BEGUN, Phase.AVERAGED},
    Phase.BEGUN: {Phase.IDLE, Phase.REDUCING, Phase.REDUCED, Phase.AVERAGED},
    Phase.REDUCING: {Phase.REDUCED},
    Phase.REDUCED: {Phase.IDLE, Phase.AVERAGED},
    Phase.AVERAGED: {Phase.IDLE, Phase.BEGUN, Phase.REDUCED},
    Phase.FAILED: set(),
    Phase.CLOSED: set(),
}
