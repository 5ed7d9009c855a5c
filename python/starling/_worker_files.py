"""Keeps each worker's own state with a checkpoint of Lightning, which holds only rank 0's.

The files are in a subfolder, because Lightning reads versions from the names beside a checkpoint.
"""

import os
from collections.abc import Callable, Mapping
from typing import Any

from starling._loop.checkpoints._saved_state import KEY

_FOLDER = "starling_workers"


def steps_in(value: Any) -> list[int]:
    """Returns the step of each state of Starling's that `value` holds, at any depth."""
    if isinstance(value, dict):
        if "params" in value and isinstance(value.get(KEY), dict) and "steps" in value[KEY]:
            return [value[KEY]["steps"]]
        value = list(value.values())
    is_sequence = isinstance(value, list | tuple)
    return [step for item in value for step in steps_in(item)] if is_sequence else []


def located(path: Any) -> tuple[Any, str]:
    """Returns fsspec's file system for `path`, and the path within it."""
    import fsspec  # Lightning brings it.

    try:
        return fsspec.core.url_to_fs(str(path))
    except (ImportError, ValueError):  # Only the script's own CheckpointIO knows this scheme.
        return fsspec.filesystem("file"), str(path)


def _places(path: Any, rank: int) -> list[str]:
    """Returns where a file is written, and where release 36e5f7e9 wrote it."""
    folder, name = os.path.split(beside := f"{path}.worker{rank}")
    return [os.path.join(folder, _FOLDER, name), beside]


def _existing(path: Any, rank: int) -> list[str]:
    files = _places(path, rank) if rank > 0 else []
    return [file for file in files if located(file)[0].exists(file)]


def save(io: Any, checkpoint: Mapping[str, Any], path: Any, rank: int, options: Any) -> None:
    own = {key: value for key, value in checkpoint.items() if rank > 0 and steps_in(value)}
    if own:
        io.save_checkpoint(own, _places(path, rank)[0], options)


def load(read: Callable[[Any], Any], path: Any, rank: int) -> Any:
    """Returns the checkpoint, with this worker's states in the place of rank 0's."""
    checkpoint = read(path)
    if not steps_in(checkpoint):
        return checkpoint
    for one in [os.path.realpath(path), path] if os.path.islink(path) else [path]:
        for own in map(read, _existing(one, rank)):
            # A file may be left over from another checkpoint of the same name.
            if all(steps_in(own[key]) == steps_in(checkpoint.get(key)) for key in own):
                return {**checkpoint, **own}
    return checkpoint  # The optimizer warns that it has only worker 0's state.


def remove(io: Any, path: Any, rank: int) -> None:
    """Does not follow a link, whose target still needs its files."""
    for file in _existing(path, rank):
        io.remove_checkpoint(file)
