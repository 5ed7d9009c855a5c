"""Turns the examples of dataset "python" into arrays, and finds the labels that a data set tells.

`name` is the split that an object is for, which the messages mention.
"""

from collections.abc import Callable, Mapping
from typing import Any

import numpy

LABELS = ("label", "labels")

# What people name in place of a data set, and what they can do about it.
INSTEAD = {
    "dict": "name one of its entries",
    "tuple": "torch.utils.data.TensorDataset makes one data set of several arrays",
    "type": "write () behind its name to make one",
}


class Mistake(Exception):
    """Something that the user can put right. Its text says how."""


def size_of(name, data):
    """Returns how many examples `data` has."""
    for kind in type(data).__mro__:
        if kind.__name__ in INSTEAD:
            raise Mistake(f"{name} is of type {kind.__name__}; {INSTEAD[kind.__name__]}")
    if not hasattr(data, "__len__") or not hasattr(data, "__getitem__"):
        raise Mistake(f"{name} is of type {type(data).__name__}; it must have a length and give "
                      "examples by their numbers, as a torch.utils.data.Dataset does")
    if len(data) == 0:
        raise Mistake(f"{name} has no examples")
    return len(data)


def fields_of(example):
    """Returns the values that an example consists of, and their names if it has names."""
    if isinstance(example, Mapping):
        # Models take labels as the last field, and a dictionary may have them anywhere.
        names = sorted(example, key=LABELS.__contains__)
        return [example[name] for name in names], names
    if isinstance(example, (tuple, list)):
        return example, getattr(example, "_fields", None)
    return [example], None


def refuse_image(value, name, number):
    if type(value).__module__.startswith("PIL."):
        raise Mistake(f"example {number} of {name} has an image of PIL; with transform=ToTensor() "
                      "the data set gives tensors")


def array_of(value, name, number):
    """Returns a value of an example as an array."""
    refuse_image(value, name, number)
    try:
        if given_type(value) == "bfloat16":  # which NumPy lacks
            value = value.float()
        # Tensors have numpy(), which takes half the time.
        array = value.detach().numpy() if hasattr(value, "detach") else numpy.asarray(value)
        if array.dtype.kind in "biuf":
            return array
    except ValueError:  # Tensors within a tuple or a list.
        pass
    raise Mistake(f"example {number} of {name} has a {type(value).__name__} among its values; "
                  "only model \"python\" without stages takes more than numbers, arrays and tensors")


def given_type(value):
    return str(getattr(value, "dtype", "")).removeprefix("torch.")


def specs_of(example):
    """Returns [name, shape, type, given type] of every field, and whether the names are keys."""
    values, names = fields_of(example)
    if len(values) == 0:
        raise Mistake("example 0 of train is empty")
    names = names or [f"input{field}" for field in range(len(values))]
    arrays = [array_of(value, "train", 0) for value in values]
    return [[str(field), list(array.shape), type_of(array), given_type(value) or array.dtype.name]
            for field, value, array in zip(names, values, arrays)], isinstance(example, Mapping)


def type_of(array):
    """Returns the type in which batches hold such values."""
    if array.dtype.kind != "f":
        return "int64"
    return "float64" if array.dtype.itemsize == 8 else "float32"


def values_of(example, specs, name, number):
    """Returns the values of an example in the order of the fields."""
    values, names = fields_of(example)
    if len(values) != len(specs):
        raise Mistake(f"example {number} of {name} has another number of values ({len(values)}) "
                      f"than the first one of train ({len(specs)})")
    by_name = dict(zip(map(str, names or ()), values))
    if by_name.keys() != {spec[0] for spec in specs}:
        return values
    return [by_name[spec[0]] for spec in specs]


def write_batch(name, batch, size, specs, reserve):
    """Writes what a collate_fn has returned into the arrays that reserve(field, shape) gives."""
    for field, value in enumerate(values_of(batch, specs, name, 0)):
        array, (title, shape, type_, _) = array_of(value, name, 0), specs[field]
        fits = array.ndim == len(shape) + 1 and len(array) == size and all(
            wanted in (-1, extent) for wanted, extent in zip(shape, array.shape[1:]))
        if not fits:
            raise Mistake(f"collate_fn gives {title} of {name} the shape {list(array.shape)}, and "
                          f"this model needs {[size, *shape]}; model \"python\" takes any")
        numpy.frombuffer(reserve(field, array.shape[1:]), type_).reshape(array.shape)[...] = array


def write_examples(name, examples, numbers, specs, reserve):
    """Writes the examples with these numbers into the arrays that reserve(field, shape) gives."""
    arrays = [numpy.frombuffer(reserve(field, shape), type_).reshape(len(numbers), *shape)
              for field, (_, shape, type_, _) in enumerate(specs)]
    for row, (number, example) in enumerate(zip(numbers, examples)):
        for value, array in zip(values_of(example, specs, name, number), arrays):
            value, place = array_of(value, name, number), array[row, ...]
            alike = value.dtype == place.dtype or numpy.can_cast(value.dtype, place.dtype,
                                                                 "same_kind")
            if value.shape != place.shape or not alike:
                raise Mistake(
                    f"example {number} of {name} has {value.dtype} {list(value.shape)} where the "
                    f"first one of train has {place.dtype} {list(place.shape)}; examples must be "
                    "alike, so pad or crop them, or give dataset.config.collate_fn")
            place[...] = value


def targets_of(data):
    """Returns what torchvision calls the targets of a data set, or None if it does not tell them."""
    for attribute in ("targets", "labels"):
        if hasattr(data, attribute):
            targets, change = getattr(data, attribute), getattr(data, "target_transform", None)
            targets = numpy.asarray(targets)
            # Functions of users expect the numbers that torchvision gives them, and no tensors.
            return targets if change is None else numpy.asarray(list(map(change, targets.tolist())))
    for column in LABELS:  # Data sets of Hugging Face.
        if column in (getattr(data, "column_names", None) or ()):
            plain = data.with_format(None) if hasattr(data, "with_format") else data
            # A column of sequences may be as large as the data.
            return numpy.asarray(plain[column][:]) if numpy.ndim(plain[column][0]) == 0 else None
    if hasattr(data, "tensors"):  # TensorDataset
        return numpy.asarray(data.tensors[-1])
    if hasattr(data, "dataset") and hasattr(data, "indices"):  # Subset
        targets = targets_of(data.dataset)
        return None if targets is None else targets[numpy.asarray(data.indices)]
    if hasattr(data, "datasets"):  # ConcatDataset
        parts = [targets_of(part) for part in data.datasets]
        return None if any(part is None for part in parts) else numpy.concatenate(parts)
    return None


def labels_of(data):
    """Returns the class of every example, or nothing if the data set does not tell classes."""
    try:
        targets = targets_of(data)
    except (LookupError, RuntimeError, TypeError, ValueError):  # The attribute is something else.
        return []
    if targets is None or targets.shape != (len(data),) or targets.dtype.kind not in "iu":
        return []
    return targets.tolist() if 0 <= targets.min() <= targets.max() < 2**31 else []


def names_of_groups(expression: Callable[[Any], Any], data: Any, field: str) -> Any:
    """Returns what the option `field` gives, also of a column that a transform hides."""
    def read(source: Any) -> Any:
        names = expression(source)
        return names if hasattr(names, "__array__") else list(names)  # Columns are lazy.

    try:
        return read(data)
    except (KeyError, ValueError):
        if not hasattr(data, "with_format"):
            raise
    try:
        return read(data.with_format(None))
    except (KeyError, ValueError) as error:
        raise Mistake(f"{field} fails ({error}); the columns are {data.column_names}") from None


def groups_of(groups, size, field, split):
    """Returns the groups of a split's examples as places in their sorted names, and those."""
    groups = numpy.asarray(groups)
    if groups.shape != (size,):
        raise Mistake(f"{field} gives {groups.size} names, but {split} has {size} "
                      "examples; each needs the name of its group")
    names, places = numpy.unique(groups, return_inverse=True)
    return places.tolist(), [name if isinstance(name, bytes) else str(name).encode(errors="replace")
                             for name in names.tolist()]
