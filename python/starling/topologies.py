"""The mixing matrices of topologies."""

import operator
import re
from typing import TYPE_CHECKING, Any

from starling import _engine
from starling._base import _config
from starling._base._errors import ConfigError

if TYPE_CHECKING:
    import numpy


def topology(
    which: object,
    workers: int,
    *,
    workers_per_node: int | None = None,
    seed: int = 1,
    rounds: int | None = None,
) -> "numpy.ndarray[Any, Any]":
    """Returns the mixing matrices of a topology: in round t, `x = W[t] @ x`.

    Args:
        which: A name, a dict with `name` and `config`, or a `Topology`.
        workers: The number of workers.
        workers_per_node: By default all are on one node.
        seed: The seed of the run, for random topologies.
        rounds: By default one period, or 16 rounds of a topology that never repeats.

    Returns:
        An array of float64, indexed by round, receiver and sender.

    Raises:
        ConfigError: There is no such topology for this many workers.
    """
    import numpy

    if rounds is not None and not 0 < operator.index(rounds) < 2**63:
        raise ConfigError(f"rounds is {rounds}; it must be at least 1")
    workers = operator.index(workers)
    text = _config.text(
        {"topology": which, "workers": workers, "workers_per_node": workers_per_node, "seed": seed}
    )
    try:
        weights = _engine.mixing_matrices(text, rounds or 0)
    except ConfigError as error:
        raise ConfigError(re.sub(r"(?m)^config:\d+:\d+: ", "", str(error))) from None
    return numpy.frombuffer(weights, numpy.float64).reshape(-1, workers, workers)
