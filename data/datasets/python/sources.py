"""Gives the examples of a split by their numbers, from a map-style data set or from a stream."""

import collections
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import numpy
import torch
from starling_interpreter import generators

from . import batches
from .examples import Mistake, size_of

_CHUNK = 16  # examples of a stream that are drawn from one seed
_WINDOW_BYTES = 64 << 20  # of a stream's recent examples, which the workers of a process share
_MOST_COUNTED = 20_000_000
_MOST_HELD, _MOST_HELD_BYTES = 100_000, 1 << 30  # of a stream that is evaluated

SeedOf = Callable[[int], int]  # by the place of an example in its batch


def is_stream(data: Any) -> bool:
    if isinstance(data, torch.utils.data.IterableDataset):
        return True
    return isinstance(data, Iterable) and not hasattr(data, "__getitem__")


def unwrapped(name: str, data: Any) -> tuple[Any, Any]:
    """Returns the data set and the collate_fn of a DataLoader, and other data as they are."""
    if not isinstance(data, torch.utils.data.DataLoader):
        return data, None
    kinds = torch.utils.data
    plain = type(data.sampler) in (kinds.SequentialSampler, kinds.RandomSampler)
    plain = plain or is_stream(data.dataset) or isinstance(data.sampler, kinds.DistributedSampler)
    subset = isinstance(data.sampler, kinds.SubsetRandomSampler)
    if type(data.batch_sampler) is not kinds.BatchSampler or not (plain or subset):
        raise Mistake(
            f"{name} is a DataLoader that chooses its batches in a way of its own, and Starling "
            "makes the batches; write .dataset behind it"
        )
    collate = None if data.collate_fn is kinds.default_collate else data.collate_fn
    if isinstance(data.sampler, kinds.SubsetRandomSampler):
        return kinds.Subset(data.dataset, [int(i) for i in data.sampler.indices]), collate
    return data.dataset, collate


def rows_of_tensors(data: Any) -> tuple[Any, Any] | None:
    """Returns the tensors and the rows of a plain TensorDataset, or of a Subset of one.

    The rows are None for all. Such data run none of the user's code when they are read.
    """
    kinds = torch.utils.data
    if {"__getitem__", "__getitems__"} & getattr(data, "__dict__", {}).keys():
        return None
    if type(data) is kinds.TensorDataset:
        plain = all(
            type(tensor) is torch.Tensor
            and tensor.layout == torch.strided
            and tensor.device.type == "cpu"
            and tensor.is_contiguous()
            and not (tensor.requires_grad or tensor.is_quantized or tensor.is_neg())
            and tensor.dim() > 0
            and len(tensor) == len(data)
            for tensor in data.tensors
        )
        return (tuple(t.detach() for t in data.tensors), None) if plain and data.tensors else None
    inner = rows_of_tensors(data.dataset) if type(data) is kinds.Subset else None
    if inner is None:
        return None
    rows = numpy.asarray(data.indices)
    if rows.dtype.kind not in "iu" or rows.ndim != 1:
        return None
    all_rows = numpy.arange(len(inner[0][0])) if inner[1] is None else inner[1]
    if not -len(all_rows) <= rows.min(initial=0) <= rows.max(initial=0) < len(all_rows):
        return None
    return inner[0], all_rows[rows]


class Indexed:
    """A map-style data set."""

    relabel: Callable[[Any], Any] | None = None  # gives an example the number of its class's name

    def __init__(self, name: str, data: Any, of_files: Any) -> None:
        self.data = data
        self.size = size_of(name, data)
        self.own = generators.Own(data, *of_files.generators)
        self.draws = False  # whether an example has been changed at random

    def _get(self, numbers: list[int]) -> list[Any]:
        # PyTorch's DataLoader uses this method, too. Data sets of Hugging Face read faster with it.
        several = getattr(self.data, "__getitems__", None)
        examples = several(numbers) if several else map(self.data.__getitem__, numbers)
        return list(map(self.relabel, examples) if self.relabel else examples)

    def read(self, numbers: list[int], seed_of: SeedOf) -> list[Any]:
        """Returns examples that are the same with whatever others they are read."""
        with self.own.restored():
            if not self.draws:
                before = generators.position(), self.own.position()
                examples = self._get(numbers)
                self.draws = (generators.position(), self.own.position()) != before
                if not self.draws:
                    return examples
            examples = []
            for place, number in enumerate(numbers):
                generators.begin(seed_of(place))
                self.own.begin(seed_of(place))
                examples += self._get([number])
            return examples


class _Cursor:
    """Goes through a stream pass after pass, and keeps its most recent examples."""

    def __init__(self, stream: "Stream") -> None:
        self.stream = stream
        self.end = 0  # examples so far
        self.recent: collections.deque[Any] = collections.deque(maxlen=stream.window)
        self.examples = self._passes(stream.make())

    @property
    def first(self) -> int:
        return self.end - len(self.recent)

    def _passes(self, data: Any) -> Iterator[Any]:
        for epoch in itertools.count():
            if epoch > 0 and isinstance(data, Iterator):
                data = self.stream.make()
            if hasattr(data, "set_epoch"):
                data.set_epoch(epoch)
            empty = True
            for example in data:
                empty = False
                yield example
            if empty:
                raise Mistake(
                    f"train has no examples in pass {epoch + 1}; its expression must give a "
                    "stream that can be read again"
                )

    def get(self, number: int) -> Any:
        while self.end <= number:
            seed = (self.stream.seed * 0x9E3779B97F4A7C15 + self.end) % 2**64
            generators.begin(seed)
            with self.stream.own.restored():
                self.stream.own.begin(seed)
                self.recent.extend([next(self.examples) for _ in range(_CHUNK)])
            self.end += _CHUNK
        return self.recent[number - self.first]


class Stream:
    """An IterableDataset. Example n is the nth that it gives when it is read again and again.

    Its random numbers depend on the position alone. So every process sees the same stream and takes
    its own examples from it, and a resumed run finds its place by skipping.
    """

    draws = True
    relabel: Callable[[Any], Any] | None = None  # as in Indexed

    def __init__(self, make: Callable[[], Any], seed: int, readers: int, of_files: Any) -> None:
        self.make, self.seed, self.readers, self.own = make, seed, readers, of_files
        self.window = _CHUNK
        first = _Cursor(self)
        self.head = [first.get(number) for number in range(_CHUNK)]
        fitting = _WINDOW_BYTES // max(map(batches.size_in_bytes, self.head))
        self.window = min(max(fitting, _CHUNK), 16384)
        self.cursors: list[_Cursor] = []
        self.size = 0  # unknown

    def count(self) -> None:
        """Finds the size, from len() or else by one pass."""
        with self.own.restored():
            data = self.make()
            generators.begin(self.seed)
            try:
                self.size = len(data)
            except TypeError:
                self.size = sum(1 for _ in itertools.islice(data, _MOST_COUNTED))
                if self.size == _MOST_COUNTED:
                    raise Mistake(
                        f"train has not ended after {self.size} examples, so train.epochs has no "
                        "meaning; give train.max_steps instead"
                    ) from None

    def read(self, numbers: list[int], seed_of: SeedOf) -> list[Any]:
        examples = self._get(numbers)
        return list(map(self.relabel, examples)) if self.relabel else examples

    def _get(self, numbers: list[int]) -> list[Any]:
        if max(numbers) < _CHUNK:
            return [self.head[number] for number in numbers]
        # A worker that has fallen behind the others' window goes on with a cursor of its own.
        behind = [cursor for cursor in self.cursors if cursor.first <= min(numbers)]
        cursor = max(behind, key=lambda cursor: cursor.end) if behind else _Cursor(self)
        # A cursor that fails is not put back.
        self.cursors = [other for other in self.cursors if other is not cursor][-self.readers :]
        found = {number: cursor.get(number) for number in sorted(numbers)}
        self.cursors.append(cursor)
        return [found[number] for number in numbers]


def held(name: str, stream: Iterable[Any], notes: list[str]) -> list[Any]:
    """Returns the examples of a stream that is evaluated, which workers share by their numbers."""
    examples: list[Any] = []
    room = _MOST_HELD_BYTES
    for example in stream:
        if len(examples) == _MOST_HELD or room < 0:
            notes.append(
                f"{name} is a long stream, of which only the first {len(examples)} examples are "
                "evaluated; list(itertools.islice(stream, n)) takes another number"
            )
            break
        examples.append(example)
        room -= batches.size_in_bytes(example)
    return examples
