"""Evaluates the user's expressions for the splits, and reads batches from them for python.cc."""

from collections.abc import Callable, Mapping
from typing import Any

import numpy
import torch
from starling_interpreter import generators

from . import batches, class_names, examples, sources, survey
from .examples import Mistake


class Split:
    """The examples that one expression gives."""

    def __init__(self, name: str, source: Any, collate: Any) -> None:
        self.name, self.source, self.collate = name, source, collate
        self.is_stream = isinstance(source, sources.Stream)
        self.own = generators.Own(collate)
        self.told: list[int] = []  # the labels in an attribute such as `targets`
        self.survey: survey.Survey | None = None
        self.tensors: tuple[Any, Any] | None = None  # for `gather`, if it may be called

    def look(self, drew: bool, renumbered: list[int]) -> None:
        if self.is_stream:
            return
        if self.collate is None and self.source.relabel is None:
            self.tensors = sources.rows_of_tensors(self.source.data)
        told = examples.labels_of(self.source.data)
        if renumbered and told:
            told = [renumbered[label] for label in told] if max(told) < len(renumbered) else []
        self.told = told if told and survey.agrees(self.source, told) else []
        count = survey.affordable(self.source)
        if count == self.source.size or drew:
            self.survey = survey.Survey(self.source, count, self.tensors)

    def look_at_all(self) -> None:
        if not self.is_stream and not self.told and not self.is_known():
            self.survey = survey.Survey(self.source, self.source.size, self.tensors)

    def is_known(self) -> bool:
        return self.survey is not None and self.survey.is_complete

    def labels(self) -> list[int]:
        return self.told or (self.survey.labels if self.survey else [])

    def has_all_targets(self) -> bool:
        """Returns whether no batch can have a label of -100."""
        if self.collate is not None:
            return False
        if self.labels():
            return True
        padded = self.survey is None or self.survey.lacks_targets
        return self.is_known() and not padded and not self.source.draws

    def window_gap(self) -> int:
        return survey.window_gap(self.source)

    def batch(self, numbers: list[int], seed_of: sources.SeedOf) -> Any:
        """Returns the batch as a DataLoader gives it."""
        read = self.source.read(numbers, seed_of)
        if self.collate is None:
            return batches.collate(read, self.name, numbers)
        seed = seed_of(0) ^ 1
        generators.begin(seed)
        with self.own.restored():
            self.own.begin(seed)
            return self.collate(batches.loosened(read))

    def gather(self, numbers: list[int]) -> Any:
        """Returns the same as `batch`, with one operator for each field and no random numbers."""
        assert self.tensors is not None
        tensors, rows = self.tensors
        index = torch.from_numpy(numpy.array(numbers) if rows is None else rows[numbers])
        return tuple([tensor.index_select(0, index) for tensor in tensors])

    def specs(self) -> tuple[list[Any], bool]:
        """Returns examples.specs_of, with -1 for lengths that a collate_fn may change."""
        if self.collate is None:
            return examples.specs_of(self.source.read([0], lambda place: 0)[0])
        size = self.source.size or 16
        shapes = []
        for first in range(8):
            numbers = [first * size // 8, (first * size // 8 + 1) % size]
            specs, keys = examples.specs_of(self.batch(numbers, lambda place: 0))
            shapes.append([shape[1:] for _, shape, *_ in specs])
        for field, spec in enumerate(specs):
            seen = zip(*(shape[field] for shape in shapes), strict=True)
            spec[1] = [extents[0] if len(set(extents)) == 1 else -1 for extents in seen]
        return specs, keys

    def field_count(self) -> int:
        return len(examples.fields_of(self.batch([0], lambda place: 0))[0])

    def write(self, numbers: list[int], seed_of: sources.SeedOf, specs: Any, reserve: Any) -> None:
        """Writes the batch into the arrays that reserve(field, shape) returns."""
        if self.collate is None:
            read = self.source.read(numbers, seed_of)
            examples.write_examples(self.name, read, numbers, specs, reserve)
        else:
            batch = self.batch(numbers, seed_of)
            examples.write_batch(self.name, batch, len(numbers), specs, reserve)

    def in_memory(self, specs: Any, numbers: list[int]) -> tuple[list[int], list[int]]:
        """Returns the tensors' addresses and the examples' rows, unless they need converting."""
        assert self.tensors is not None
        tensors, rows = self.tensors
        own = [[list(t.shape[1:]), examples.given_type(t), examples.given_type(t)] for t in tensors]
        if own != [spec[1:] for spec in specs]:
            return [], []
        return [t.data_ptr() for t in tensors], numbers if rows is None else rows[numbers].tolist()

    def digest(self, numbers: list[int], seed_of: sources.SeedOf) -> bytes:
        return b"".join(map(batches.digest, self.source.read(numbers, seed_of)))


def _pairs(splits: dict[str, Split]) -> list[tuple[Split, Split]]:
    indexed = [split for split in splits.values() if not split.is_stream]
    return [(a, b) for place, a in enumerate(indexed) for b in indexed[place + 1 :]]


def _overlap(splits: dict[str, Split]) -> int:
    count = 0
    for known, held_out in _pairs(splits):
        count += survey.shared_indices(known.source.data, held_out.source.data)
        if known.survey and held_out.survey:
            count += survey.shared(known.survey, held_out.survey)
    return count


def _overlap_notes(splits: dict[str, Split]) -> list[str]:
    notes = []
    for known, held_out in _pairs(splits):
        if not known.survey or not held_out.survey:
            continue
        count, seen = survey.shared(known.survey, held_out.survey), len(held_out.survey.digests)
        # Where few examples are possible, they repeat in every split.
        distinct = len(set(known.survey.digests)) >= 0.9 * len(known.survey.digests)
        if distinct and count > seen / 100:
            notes.append(
                f"the splits overlap: {count} of {seen} {held_out.name} examples are also in "
                f"{known.name}"
            )
    return notes


def _without_groups(data: Any, group_by: str, relabel: Any) -> Any:
    """Extends `relabel` to drop the names of groups, for which a batch of arrays has no place."""
    columns = getattr(data, "column_names", None) if group_by else None
    named = [key for key in columns or () if f"'{key}'" in group_by.replace('"', "'")]

    def change(row: Any) -> Any:
        if isinstance(row, Mapping):
            row = {k: v for k, v in row.items() if k not in named or not isinstance(v, str)}
        return relabel(row) if relabel else row

    return change if named else relabel


def load(
    expressions: dict[str, str],
    collate_fn: str,
    evaluate: Callable[[str], Any],
    of_files: Any,
    seed: int,
    workers: int,
    align_splits: bool,
    common_classes: list[str] | None,
    group_by: str,
) -> tuple[dict[str, Split], list[str], list[str]]:
    """Returns the splits by their names, notes for the user, and the names of the classes.

    `common_classes` is None unless the data are one worker's own. Only then do names matter.
    Examples lose the columns of text that the expression `group_by` names.
    """
    notes: list[str] = []

    def anew(name: str) -> Any:
        with generators.forked(seed), of_files.restored():
            return evaluate(expressions[name])

    def opened(made: dict[str, Any], drew: bool) -> dict[str, Split]:
        notes.clear()
        splits = {}
        for name, value in made.items():
            data, own_collate = sources.unwrapped(name, value)
            source: Any
            if not sources.is_stream(data):
                source = sources.Indexed(name, data, of_files)
            elif name == "train":
                source = sources.Stream(
                    lambda: sources.unwrapped("train", anew("train"))[0], seed, workers, of_files
                )
            else:
                with generators.forked(seed), of_files.restored():
                    source = sources.Indexed(name, sources.held(name, data, notes), of_files)
            splits[name] = Split(name, source, collate or own_collate)
            source.relabel = classes.relabeller(name)
            if splits[name].collate is None:
                source.relabel = _without_groups(data, group_by, source.relabel)
            splits[name].look(drew, classes.numbers(name))
        return splits

    with of_files.restored():
        before = generators.position(), of_files.position()
        made = {name: evaluate(expression) for name, expression in expressions.items()}
        drew = (generators.position(), of_files.position()) != before
        collate = evaluate(collate_fn) if collate_fn else None
    if collate_fn and not callable(collate):
        raise Mistake(f"collate_fn is of type {type(collate).__name__}; it must be a function")
    classes = class_names.Classes(
        {
            name: None if common_classes is None else sources.unwrapped(name, value)[0]
            for name, value in made.items()
        },
        common_classes or [],
    )
    splits = opened(made, drew)
    # Expressions draw one after the other, so that generated splits differ. But if each of them
    # calls a function that splits at random, they must draw the same numbers.
    if align_splits and drew and (overlap := _overlap(splits)) > 0:
        aligned = opened({name: anew(name) for name in expressions}, drew)
        if 2 * _overlap(aligned) < overlap:
            splits = aligned
    return splits, notes + _overlap_notes(splits), classes.names
