"""A map and a search over nested containers, such as state_dicts.

Both visit an object once for each place where it occurs, and neither follows a cycle. They recurse
through functions of the module, because a recursive closure is itself a reference cycle, which
would keep the caller's tensors alive until the next garbage collection.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

Container = dict[Any, Any] | list[Any] | tuple[Any, ...]
Items = Iterable[tuple[object, object]]


def items(value: object) -> Items:
    """Returns the keys or indices of a dict, list or tuple with their values. Others have none."""
    if isinstance(value, dict):
        return value.items()
    if isinstance(value, list | tuple):
        return enumerate(value)
    return ()


def search(
    value: object, matches: Callable[[object], bool], items_of: Callable[[object], Items] = items
) -> Iterator[Any]:
    """Yields the parts of `value` that match, depth first. It does not look inside a match."""
    return _search(value, matches, items_of, set())


def _search(
    value: object,
    matches: Callable[[object], bool],
    items_of: Callable[[object], Items],
    ancestors: set[int],
) -> Iterator[object]:
    if matches(value):
        yield value
    elif id(value) not in ancestors:
        ancestors.add(id(value))
        for _, item in items_of(value):
            yield from _search(item, matches, items_of, ancestors)
        ancestors.remove(id(value))


def map_leaves(
    value: object,
    convert: Callable[[object], object],
    shallow_copy: Callable[[object], Container | None],
) -> Any:
    """Returns a copy of `value` in which `convert` has replaced each leaf.

    `shallow_copy` copies a container and returns None for a leaf, so it decides the types, keys and
    attributes of the result. A cycle in `value` becomes a cycle in the copy.
    """
    return _map_leaves(value, convert, shallow_copy, {})


def _map_leaves(
    value: object,
    convert: Callable[[object], object],
    shallow_copy: Callable[[object], Container | None],
    ancestor_copies: dict[int, Container],
) -> object:
    if id(value) in ancestor_copies:
        return ancestor_copies[id(value)]
    copy = shallow_copy(value)
    if copy is None:
        return convert(value)
    if isinstance(copy, tuple):  # Every cycle also passes through a dict or a list.
        return tuple(_map_leaves(item, convert, shallow_copy, ancestor_copies) for item in copy)
    ancestor_copies[id(value)] = copy
    keys: Iterable[Any] = list(copy) if isinstance(copy, dict) else range(len(copy))
    for key in keys:
        copy[key] = _map_leaves(copy[key], convert, shallow_copy, ancestor_copies)
    del ancestor_copies[id(value)]
    return copy
