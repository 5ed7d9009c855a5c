"""Saves each worker's own state beside a framework's checkpoint, which holds only rank 0's.

For Lightning the files are in a subfolder, because it reads version numbers from the names beside a
checkpoint.
"""

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._loop._handle import has_outdated_record, replica_parts, restore_replica_parts
from starling._loop._handle import steps_in as steps_in
from starling._stored._lightning_files import worker_file_beside

if TYPE_CHECKING:
    from pathlib import Path

    from fsspec import AbstractFileSystem
    from lightning.fabric.plugins import CheckpointIO

Reader = Callable[[str], Any]  # loads a file with the trust that the user has given its checkpoint
_FOLDER = "starling_workers"
_REPLICA = "starling_replica"


def describe_steps(file: "str | Path", worker_steps: list[int], checkpoint_steps: list[int]) -> str:
    here, there = (
        ", ".join(map(str, steps)) or "none" for steps in (worker_steps, checkpoint_steps)
    )
    return (
        f"{file} is of step {here}, and the rest of its checkpoint of step {there}: a save has "
        "failed, or the file is left from another one"
    )


def warn_of_steps(file: "str | Path", worker_steps: list[int], checkpoint_steps: list[int]) -> None:
    _warnings.warn(f"{describe_steps(file, worker_steps, checkpoint_steps)}. It is ignored")


def of_replica(state: object) -> dict[str, Any] | None:
    """Returns the small file that replaces `state` at a site whose first process saves its own."""
    parts = replica_parts(state)
    return {_REPLICA: parts} if parts else None


def is_of_replica(content: object) -> bool:
    return isinstance(content, dict) and _REPLICA in content


def restore_replica(file: "str | Path", content: dict[str, Any], of_first: object) -> None:
    parts = content[_REPLICA]
    if not restore_replica_parts(of_first, parts):
        warn_of_steps(file, [part["steps"] for part in parts], steps_in(of_first))


@contextlib.contextmanager
def replacing(file: str, state: object) -> Iterator[None]:
    """Replaces `file` atomically after the block.

    If that fails, `read_worker_state` refuses the checkpoint.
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


def read_weights(file: str, weights_only: bool = True) -> Any:
    return torch.load(file, map_location="cpu", weights_only=weights_only)


def read_worker_state(file: str, read: Reader = read_weights) -> Any:
    """Returns what `replacing` has saved, or None."""
    if os.path.exists(f"{file}.pending"):
        raise ConfigError(
            f"the last save to {os.path.dirname(file)} did not finish, so its files may be of "
            "different steps. Resume from another checkpoint, or delete the files *.pending to "
            "take this one as it is"
        )
    return read(file) if os.path.exists(file) else None


def _filesystem_of(path: "str | Path") -> tuple["AbstractFileSystem", str]:
    """Returns fsspec's file system for `path`, and the path within it."""
    import fsspec  # Lightning brings it.

    try:
        return fsspec.core.url_to_fs(str(path))
    except (ImportError, ValueError):  # Only the script's own CheckpointIO knows this scheme.
        return fsspec.filesystem("file"), str(path)


def names_beside(path: "str | Path", pattern: str) -> list[str]:
    filesystem, inner_path = _filesystem_of(path)
    return [*map(os.path.basename, filesystem.glob(f"{os.path.dirname(inner_path)}/{pattern}"))]


def path_of(path: "str | Path", rank: int) -> str:
    folder, name = os.path.split(f"{path}.worker{rank}")
    return os.path.join(folder, _FOLDER, name)


def in_folder(folder: str, rank: int) -> str:
    """Returns a process's file in a checkpoint of Accelerate or the Trainer."""
    return os.path.join(folder, f"starling_{rank}.pt")


def _existing_paths(path: "str | Path", rank: int) -> list[str]:
    files = [path_of(path, rank), worker_file_beside(path, rank)] if rank > 0 else []
    return [file for file in files if _filesystem_of(file)[0].exists(file)]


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
        content = of_replica(worker_state) or worker_state
        io.save_checkpoint(content, path_of(path, rank), options)


def load(
    read: Callable[["str | Path"], dict[str, Any]], path: "str | Path", rank: int
) -> dict[str, Any]:
    """Returns the checkpoint, with this worker's states in the place of rank 0's."""
    checkpoint = read(path)
    if not steps_in(checkpoint) or has_outdated_record(checkpoint):
        return checkpoint
    candidates = [path]
    if os.path.islink(path):
        candidates.insert(0, os.path.realpath(path))
    for candidate in candidates:
        for file in _existing_paths(candidate, rank):
            worker_state = read(file)
            if is_of_replica(worker_state):
                restore_replica(file, worker_state, checkpoint)
                return checkpoint
            worker_steps = steps_in(worker_state)
            checkpoint_steps = steps_in([checkpoint.get(key) for key in worker_state])
            if worker_steps == checkpoint_steps:
                return {**checkpoint, **worker_state}
            warn_of_steps(file, worker_steps, checkpoint_steps)
    return checkpoint  # The optimizer warns that it has only worker 0's state.


def remove(io: "CheckpointIO", path: "str | Path", rank: int) -> None:
    """Removes this worker's files. It follows no link, since the target still needs its files."""
    for file in _existing_paths(path, rank):
        io.remove_checkpoint(file)
