"""Makes batches of examples, for data sets without a collate_fn, and looks into examples."""

import copy
import hashlib
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import numpy
import torch

from .examples import Mistake, refuse_image


def _is_array(value: Any) -> bool:
    if isinstance(value, list | tuple):
        return all(not torch.is_tensor(part) and _is_array(part) for part in value)
    if isinstance(value, numpy.ndarray | numpy.generic):
        return bool(value.dtype.kind in "biufc")
    return torch.is_tensor(value) or isinstance(value, int | float)


def _stack(values: list[Any], name: str, numbers: list[int]) -> Any:
    try:
        tensors = [v if torch.is_tensor(v) else torch.from_numpy(numpy.array(v)) for v in values]
    except (TypeError, ValueError) as error:
        raise Mistake(
            f"the examples {numbers[0]} to {numbers[-1]} of {name} make no batch ({error}); give "
            "dataset.config.collate_fn"
        ) from None
    for number, tensor in zip(numbers, tensors, strict=True):
        if tensor.shape != tensors[0].shape:
            raise Mistake(
                f"example {number} of {name} has {list(tensor.shape)} where example {numbers[0]} "
                f"has {list(tensors[0].shape)}; pad them, or give dataset.config.collate_fn"
            )
    return torch.stack(tensors)


def collate(values: list[Any], name: str, numbers: list[int], top: bool = True) -> Any:
    """Does what PyTorch's default_collate does, but a list of numbers is one tensor."""
    first = values[0]
    is_sequence = isinstance(first, list | tuple)
    if _is_array(first) and not (top and is_sequence):
        return _stack(values, name, numbers)
    if not is_sequence and not isinstance(first, Mapping):
        refuse_image(first, name, numbers[0])
        return values
    if is_sequence and not top and all(isinstance(part, str) for part in first):
        return values  # the words of a sentence
    keys = range(len(first)) if is_sequence else first.keys()
    for number, value in zip(numbers, values, strict=True):
        if (range(len(value)) if is_sequence else value.keys()) != keys:
            raise Mistake(f"example {number} of {name} has other fields than example {numbers[0]}")
    parts = [collate([value[key] for value in values], name, numbers, False) for key in keys]
    if not is_sequence:
        return dict(zip(keys, parts, strict=True))
    return type(first)(*parts) if hasattr(first, "_fields") else tuple(parts)


def loosened(examples: list[Any]) -> list[Any]:
    """Returns examples from which a collate_fn may pop entries without changing the data set."""
    return [copy.copy(example) if isinstance(example, dict) else example for example in examples]


def leaves(value: Any, depth: int = 0) -> Iterator[Any]:
    """Yields the arrays and texts in an example."""
    if torch.is_tensor(value):
        dense = value.detach().cpu() if value.layout == torch.strided else value.to_dense()
        yield (dense.float() if dense.dtype == torch.bfloat16 else dense).numpy()
    elif isinstance(value, str | bytes):
        yield value
    elif isinstance(value, list | tuple):
        if value and depth > 0 and isinstance(value[0], int | float) and _is_array(value):
            try:
                yield numpy.asarray(value)
                return
            except ValueError:  # rows of different lengths
                pass
        for part in value:
            yield from leaves(part, depth + 1)
    elif _is_array(value):
        yield numpy.asarray(value)
    elif hasattr(value, "__array_interface__") and not isinstance(value, numpy.ndarray):
        yield numpy.asarray(value)  # an image of PIL
    elif depth < 6:
        entries = value if isinstance(value, Mapping) else getattr(value, "__dict__", {})
        for part in entries.values():
            yield from leaves(part, depth + 1)


def size_in_bytes(example: Any) -> int:
    sizes = [getattr(leaf, "nbytes", None) or len(leaf) for leaf in leaves(example)]
    return 200 + sum(sizes)  # Python's objects have a size of their own


def digest(example: Any) -> bytes:
    return digest_of_arrays(leaves(example))


def digest_of_arrays(arrays: Iterable[Any]) -> bytes:
    result = hashlib.blake2b(digest_size=12)
    for leaf in arrays:
        if isinstance(leaf, numpy.ndarray | numpy.generic) and not isinstance(leaf, str | bytes):
            leaf = leaf.tobytes()
        result.update(leaf if isinstance(leaf, bytes) else leaf.encode(errors="replace"))
    return result.digest()
