"""The checkpoints of Hugging Face's Trainer."""

import os
import pathlib
import re

from starling import _warnings

_TRAINER_STATE = "trainer_state.json"  # The Trainer writes it last.


def _step_of(folder: pathlib.Path) -> int | None:
    match = re.fullmatch(r"checkpoint-(\d+)", folder.name)
    return int(match[1]) if match else None


def complete_checkpoint(path: str | os.PathLike[str]) -> str | None:
    """Returns `path`, or the checkpoint before it if a job was killed while it saved this one."""
    folder = pathlib.Path(path)
    step = _step_of(folder)
    if step is None or not folder.is_dir() or (folder / _TRAINER_STATE).exists():
        return os.fspath(path)
    complete = [file.parent for file in folder.parent.glob(f"checkpoint-*/{_TRAINER_STATE}")]
    by_step = {_step_of(one): str(one) for one in complete}
    earlier = [one for one in by_step if one is not None and one < step]
    fallback = by_step[max(earlier)] if earlier else None
    outcome = f"resumes from {fallback}" if fallback else "starts without a checkpoint"
    _warnings.warn(f"the save to {folder} did not finish, so this site {outcome}")
    return fallback
