"""Finds out about a split by reading its examples: labels, padding, overlap, sliding windows."""

from collections.abc import Iterator
from typing import Any

import numpy
import torch

from . import batches
from .examples import fields_of

NO_TARGET = -100
_MOST, _MOST_BYTES = 4096, 32 << 20  # that are read of a split unless the run needs all


def _read(source: Any, numbers: list[int]) -> Iterator[Any]:
    # One seed for all, so that an example is the same in every split.
    for begin in range(0, len(numbers), 32):
        yield from source.read(numbers[begin : begin + 32], lambda place: 0)


def affordable(source: Any) -> int:
    """Returns how many examples may be read just to look at them."""
    size = batches.size_in_bytes(next(_read(source, [0])))
    return int(min(source.size, _MOST, max(_MOST_BYTES // size, 16)))


class Survey:
    """What `count` examples from all over a split show."""

    def __init__(self, source: Any, count: int, tensors: tuple[Any, Any] | None = None) -> None:
        """`tensors` are those of sources.rows_of_tensors, which are looked at all at once."""
        self.is_complete = count == source.size
        self.lacks_targets = False
        self.digests: list[bytes] = []
        numbers = [i * source.size // count for i in range(count)]
        if tensors is not None:
            values, rows = tensors
            self._look_at_tensors(values, numbers if rows is None else rows[numbers])
            return
        labels = []
        for example in _read(source, numbers):
            if count <= _MOST:
                self.digests.append(batches.digest(example))
            for array in batches.leaves(fields_of(example)[0][-1:]):
                if isinstance(array, numpy.ndarray) and array.dtype.kind == "i":
                    self.lacks_targets = self.lacks_targets or bool((array == NO_TARGET).any())
            labels.append(label_of(example))
        classes = [label for label in labels if label is not None]
        self.labels = classes if len(classes) == source.size else []

    def _look_at_tensors(self, tensors: Any, rows: Any) -> None:
        index = torch.as_tensor(rows)
        if len(rows) <= _MOST:
            arrays = [next(batches.leaves(tensor[index])) for tensor in tensors]
            self.digests = [batches.digest_of_arrays(row) for row in zip(*arrays, strict=True)]
        last = next(batches.leaves(tensors[-1][index]))
        self.lacks_targets = last.dtype.kind == "i" and bool((last == NO_TARGET).any())
        are_classes = last.ndim == 1 and last.dtype.kind in "biu"
        are_classes = are_classes and 0 <= int(last.min()) <= int(last.max()) < 2**31
        self.labels = last.astype(int).tolist() if are_classes and self.is_complete else []


def label_of(example: Any) -> int | None:
    """Returns the class that is the last value of an example, if that is one."""
    values = fields_of(example)[0]
    arrays = list(batches.leaves(values[-1], 1)) if len(values) > 0 else []
    if len(arrays) != 1 or not isinstance(arrays[0], numpy.ndarray):
        return None
    label = arrays[0]
    if label.ndim > 0 or label.dtype.kind not in "biu" or not 0 <= int(label) < 2**31:
        return None
    return int(label)


def agrees(source: Any, labels: list[int]) -> bool:
    """Returns whether an attribute such as `targets` holds the labels that the examples have."""
    numbers = sorted({i * source.size // 16 for i in range(16)})
    return [label_of(example) for example in _read(source, numbers)] == [labels[n] for n in numbers]


def shared(known: Survey, held_out: Survey) -> int:
    """Returns how many of the surveyed examples of `held_out` are also in `known`."""
    digests = set(known.digests)
    return sum(digest in digests for digest in held_out.digests)


def shared_indices(known: Any, held_out: Any) -> int:
    """The same for two Subsets of what looks like one data set, whatever their transforms."""

    def root(data: Any) -> tuple[Any, Any]:
        indices = numpy.arange(len(data))
        while hasattr(data, "dataset") and hasattr(data, "indices"):
            data, indices = data.dataset, numpy.asarray(data.indices)[indices]
        return data, indices

    (first, some), (second, others) = root(known), root(held_out)
    if first is known or second is held_out or len(first) != len(second):
        return 0
    return int(numpy.isin(others, some).sum())


def _shift(first: Any, second: Any) -> tuple[int, int] | None:
    """Returns the length of two windows and by how much the second has moved, if they overlap."""
    if not isinstance(first, numpy.ndarray) or first.shape != getattr(second, "shape", None):
        return None
    for axis in range(first.ndim):
        a, b = numpy.moveaxis(first, axis, 0), numpy.moveaxis(second, axis, 0)
        if len(a) < 3 or a.size == 0:
            continue
        starts = numpy.flatnonzero((a[1:-1] == b[0]).reshape(len(a) - 2, -1).all(1)) + 1
        for shift in starts[:64].tolist():
            # Equal padding is no overlap.
            if (a[shift:] == b[:-shift]).all() and (a[shift:] != a[shift]).any():
                return len(a), shift
    return None


def window_gap(source: Any) -> int:
    """Returns how many following examples overlap an example, if they are sliding windows, or 0."""
    numbers = sorted({i * (source.size - 1) // 12 for i in range(12)}) if source.size > 1 else []
    shifts = []
    for number in numbers:
        pair = [next(batches.leaves(e), None) for e in _read(source, [number, number + 1])]
        shifts.append(_shift(*pair))
    found = [shift for shift in shifts if shift is not None]
    usual = max(found, key=found.count, default=None)
    if usual is None or found.count(usual) < max(3, len(shifts) * 2 // 3):
        return 0
    length, shift = usual
    return -(-length // shift)  # the target may lie just beyond the window
