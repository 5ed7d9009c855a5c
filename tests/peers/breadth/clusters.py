"""Rows that analyse topologies and predict step times."""

import functools

import numpy as np
import starling

from tests.peers.breadth.measuring import Programs, call, command, script
from tests.peers.breadth.table import Pair, Row

_SPECTRA = """
import numpy
eye = numpy.eye({workers})
for topology in range({topologies}):
    numpy.linalg.svd((eye + numpy.roll(eye, 1, 0) + numpy.roll(eye, -1, 0)) / 3, compute_uv=False)
"""
# The steps of a model of seven buckets on a ring, in which each worker waits for its neighbours.
_RECURSIONS = """
import numpy
factors = numpy.random.default_rng(0).lognormal(0, 0.05, ({steps}, {workers}))
left, right = (numpy.roll(numpy.arange({workers}), shift) for shift in (1, -1))
for candidate in range({candidates}):
    now = free = numpy.zeros({workers})
    for factor in factors:
        for bucket in range(7):
            now = numpy.maximum(now + factor, free)
            free = numpy.maximum(now, numpy.maximum(now[left], now[right])) + 1
"""
# Each of the two commands plays about so many different candidates.
_PREDICTED = 80
_ADVISED = 14
_WORKERS_PER_NODE = 8


def _recursions(workers: int, candidates: int) -> str:
    steps = min(max(220_000 // workers, 440), 2200)  # as in the prediction
    return _RECURSIONS.format(workers=workers, steps=steps, candidates=candidates)


def _metropolis_matrix(workers: int, probability: float) -> None:
    edges = np.triu(np.random.default_rng(0).random((workers, workers)) < probability, 1)
    edges |= edges.T
    degrees = edges.sum(1)
    weights = edges / (1 + np.maximum.outer(degrees, degrees))
    np.fill_diagonal(weights, 1 - weights.sum(1))


def _matrix(name: str, probability: float, workers: int) -> Pair:
    own = call(lambda: starling.topology(name, workers))
    return own, call(lambda: _metropolis_matrix(workers, probability))


def rows(programs: Programs) -> list[Row]:
    def predict(workers: int) -> Pair:
        size = f"--workers={workers}", f"--workers_per_node={_WORKERS_PER_NODE}"
        own = command(programs.base, "predict", "--cluster=t4_infiniband", *size)
        return own, script(_recursions(workers, _PREDICTED))

    def advise(workers: int) -> Pair:
        size = f"--workers={workers}", f"--workers_per_node={_WORKERS_PER_NODE}"
        own = command(programs.base, "advise", "--cluster=t4_infiniband", *size)
        spectra = _SPECTRA.format(workers=workers, topologies=_ADVISED)
        return own, script(spectra + _recursions(workers, _ADVISED))

    def describe(name: str, workers: int) -> Pair:
        own = command(programs.base, "describe", "topology", name, f"--workers={workers}")
        return own, script(_SPECTRA.format(workers=workers, topologies=1))

    found = [
        Row("predict", "the recursions in NumPy", 64, "workers", predict),
        Row("advise", "the recursions and spectra in NumPy", 40, "workers", advise),
    ]
    for name in "ring", "erdos_renyi", "random_regular", "base_graph":
        measure = functools.partial(describe, name)
        found.append(Row(f"describe topology {name}", "NumPy's SVD", 64, "workers", measure))
    for name, probability in ("ring", 0.0), ("complete", 1.0), ("erdos_renyi", 0.3):
        measure = functools.partial(_matrix, name, probability)
        found.append(Row(f"starling.topology, {name}", "NumPy", 200, "workers", measure))
    return found
