"""The distributed checkpoints of release 0f58983e, which has a record only at the top level."""

from collections.abc import Callable, Mapping
from typing import Any

Path = tuple[str | int, ...]


def request_top_level_record(
    paths: Mapping[str, Path], depth: int, request: Callable[[str, Path], object]
) -> dict[Any, Any]:
    """Returns the placeholders for the stored entries `paths` of a record that lies at `depth`."""
    record: dict[Any, Any] = {"buffers": {}}  # Flattening has dropped its empty dicts.
    for name, path in paths.items():
        parent = record
        for part in path[depth:-1]:
            parent = parent.setdefault(part, {})
        parent[path[-1]] = request(name, path)
    return record
