"""Makes tests cheaper under STARLING_SAMPLE_TESTS=1, which .ci/run sets.

Anywhere else, and in .ci/release, they run in full. core/test_sample.h does the same for C++.
"""

import itertools
import os
from collections.abc import Iterable, Sequence
from typing import TypeVar

_Combination = TypeVar("_Combination", bound=Sequence[object])


def is_sampled() -> bool:
    return os.environ.get("STARLING_SAMPLE_TESTS") == "1"


def repetitions(full: int) -> int:
    """Returns how often to repeat a trial: `full`, or a quarter of that."""
    return (full + 3) // 4 if is_sampled() else full


def _pairs(combination: Sequence[object]) -> set[tuple[object, ...]]:
    settings = [(place, repr(value)) for place, value in enumerate(combination)]
    return {*itertools.combinations(settings, 2), *itertools.combinations(settings, 1)}


def pairwise(combinations: Iterable[_Combination]) -> list[_Combination]:
    """Returns all combinations, or enough of them to have every pair of values that they have."""
    listed = list(combinations)
    if not is_sampled():
        return listed
    pairs = [_pairs(combination) for combination in listed]
    uncovered = set().union(*pairs)
    chosen = []
    while uncovered:
        best = max(range(len(listed)), key=lambda index: len(pairs[index] & uncovered))
        chosen.append(best)
        uncovered -= pairs[best]
    return [listed[index] for index in sorted(chosen)]
