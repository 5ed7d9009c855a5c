"""Chooses the checkpoint from which a site's Trainer resumes."""

import os
import pathlib
import re

import transformers

from starling._base import _warnings
from starling._frameworks import _damaged_files, _worker_files
from starling._frameworks._hf_checkpoints import TRAINER_STATE

# A resume reads these. A script's own files are its own concern.
_NEEDED = re.compile(
    r"(trainer_state|(adapter_)?config|.*\.index)\.json|(adapter_|pytorch_)?model.*\.(safetensors|bin)"
    r"|(optimizer|scheduler|scaler|starling_\d+)\.(pt|bin)|rng_state.*\.pth"
)


def _step_of(folder: pathlib.Path) -> int | None:
    match = re.fullmatch(r"checkpoint-(\d+)", folder.name)
    return int(match[1]) if match and folder.is_dir() else None


def _why_unreadable(folder: pathlib.Path) -> str | None:
    if any(folder.glob("starling_*.pending")):
        return f"the last save to {folder} did not finish"
    for file in sorted(folder.iterdir()):
        if _NEEDED.fullmatch(file.name) and (why := _damaged_files.why_unreadable(file)):
            return why
    if os.path.exists(_worker_files.in_folder(str(folder), 0)):
        for part in "model", "optimizer":
            if not any(folder.rglob(f"*{part}*")):
                return f"{folder} lacks the {part}"
    return None


class CheckpointChoice:
    """The latest readable checkpoint up to a given one, and the unreadable ones after it."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.usable: str | None = os.fspath(path)
        self._unreadable: dict[int, pathlib.Path] = {}  # by step
        last_step = _step_of(pathlib.Path(path))
        if last_step is None:
            return
        by_step = {_step_of(one): one for one in pathlib.Path(path).parent.glob("checkpoint-*")}
        steps = [step for step in by_step if step is not None and step <= last_step]
        self.usable = None
        problems = []
        for step in sorted(steps, reverse=True):
            folder = by_step[step]
            if not (folder / TRAINER_STATE).exists():
                problems.append(f"the save to {folder} did not finish")
            elif why := _why_unreadable(folder):
                problems.append(why)
                self._unreadable[step] = folder
            else:
                self.usable = str(folder)
                break
        if problems:
            outcome = (
                f"resumes from {self.usable}" if self.usable else "starts without a checkpoint"
            )
            _warnings.warn(f"{', and '.join(problems)}, so this site {outcome}")

    def protect_unreadable(self, trainer: transformers.Trainer) -> None:
        """Renames those that the coming save could overwrite or delete. All processes call it."""
        for step in [*self._unreadable]:
            if trainer.args.save_total_limit or step == trainer.state.global_step:
                folder = self._unreadable.pop(step)
                if trainer.args.should_save and folder.exists():
                    _warnings.warn(f"{folder} is kept as {_damaged_files.set_aside(folder)}")
        trainer.accelerator.wait_for_everyone()
