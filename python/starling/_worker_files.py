"""Saves each worker's own state beside a framework's checkpoint, which holds only rank 0's.

For Lightning the files are in a subfolder, because it reads version numbers from the names beside a
checkpoint.
"""

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

import torch

from starling import _nested, _warnings
from starling._loop._handle import STATE_KEY

if TYPE_CHECKING:
    from pathlib import Path

    from fsspec import AbstractFileSystem
    from lightning.fabric.plugins import CheckpointIO

_FOLDER = "starling_workers"


def _is_group_with_steps(value: object) -> bool:
    if not isinstance(value, dict) or "params" not in value:
        return False
    return isinstance(value.get(STATE_KEY), dict) and "steps" in value[STATE_KEY]


def steps_in(value: object) -> list[int]:
    """Returns the step of each state of Starling's that `value` holds, at any depth."""
    return [group[STATE_KEY]["steps"] for group in _nested.search(value, _is_group_with_steps)]


def warn_of_steps(
    file: "str | Path", worker_steps: list[int], checkpoint_steps: list[int], consequence: str
) -> None:
    here, there = (
        ", ".join(map(str, steps)) or "none" for steps in (worker_steps, checkpoint_steps)
    )
    _warnings.warn(
        f"{file} is of step {here}, and the rest of its checkpoint of step {there}: a save has "
        f"failed, or the file is left from another one. {consequence}"
    )


@contextlib.contextmanager
def replacing(file: str, state: object) -> Iterator[None]:
    """Replaces `file` atomically after the block.

    If that fails, `read_worker_state` will say so.
    """
    try:
        with open(f"{file}.partial", "wb") as stream:
            torch.save(state, stream)
            stream.flush()
            os.fsync(stream.fileno())
        os.replace(f"{file}.partial", f"{file}.pending")
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.remove(f"{file}.partial")
    del state  # It may hold a copy of the model.
    yield
    os.replace(f"{file}.pending", file)


def read_worker_state(file: str) -> Any:
    """Returns what `replacing` has saved, or None."""
    if os.path.exists(f"{file}.pending"):
        _warnings.warn(
            f"the last save to {os.path.dirname(file)} did not finish, so its files may be of "
            "different steps. If there is another checkpoint, resume from that"
        )
    return torch.load(file, map_location="cpu", weights_only=True) if os.path.exists(file) else None


def filesystem_of(path: "str | Path") -> tuple["AbstractFileSystem", str]:
    """Returns fsspec's file system for `path`, and the path within it."""
    import fsspec  # Lightning brings it.

    try:
        return fsspec.core.url_to_fs(str(path))
    except (ImportError, ValueError):  # Only the script's own CheckpointIO knows this scheme.
        return fsspec.filesystem("file"), str(path)


def _worker_paths(path: "str | Path", rank: int) -> list[str]:
    """Returns where a file is written, and where release 36e5f7e9 wrote it."""
    beside = f"{path}.worker{rank}"
    folder, name = os.path.split(beside)
    return [os.path.join(folder, _FOLDER, name), beside]


def _existing_paths(path: "str | Path", rank: int) -> list[str]:
    files = _worker_paths(path, rank) if rank > 0 else []
    return [file for file in files if filesystem_of(file)[0].exists(file)]


def save(
    io: "CheckpointIO",
    checkpoint: Mapping[str, Any],
    path: "str | Path",
    rank: int,
    options: object,
) -> None:
    if rank == 0:
        return
    worker_state = {key: value for key, value in checkpoint.items() if steps_in(value)}
    if worker_state:
        io.save_checkpoint(worker_state, _worker_paths(path, rank)[0], options)


def load(
    read: Callable[["str | Path"], dict[str, Any]], path: "str | Path", rank: int
) -> dict[str, Any]:
    """Returns the checkpoint, with this worker's states in the place of rank 0's."""
    checkpoint = read(path)
    if not steps_in(checkpoint):
        return checkpoint
    candidates = [path]
    if os.path.islink(path):
        candidates.insert(0, os.path.realpath(path))
    for candidate in candidates:
        for file in _existing_paths(candidate, rank):
            worker_state = read(file)
            worker_steps = steps_in(worker_state)
            checkpoint_steps = steps_in([checkpoint.get(key) for key in worker_state])
            if worker_steps == checkpoint_steps:
                return {**checkpoint, **worker_state}
            warn_of_steps(file, worker_steps, checkpoint_steps, "It is ignored")
    return checkpoint  # The optimizer warns that it has only worker 0's state.


def remove(io: "CheckpointIO", path: "str | Path", rank: int) -> None:
    """Removes this worker's files. It follows no link, since the target still needs its files."""
    for file in _existing_paths(path, rank):
        io.remove_checkpoint(file)
