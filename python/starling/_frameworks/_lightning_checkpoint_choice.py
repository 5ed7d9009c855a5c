"""Chooses the checkpoint from which a site's fit() resumes."""

from pathlib import Path
from typing import Any

from starling._base import _warnings
from starling._frameworks import _damaged_files


def _readable_checkpoint(path: str | Path) -> str | Path | None:
    """Returns `path`, or if that is unreadable, the latest readable checkpoint beside it."""
    file = Path(path)
    why = _damaged_files.why_unreadable(file) if file.is_file() else None
    if why is None:
        return path
    kept = _damaged_files.set_aside(file.resolve())
    others = [one for one in file.parent.glob("*.ckpt") if not _damaged_files.why_unreadable(one)]
    usable = max(others, key=lambda one: one.stat().st_mtime, default=None)
    outcome = f"resumes from {usable}" if usable else "starts without a checkpoint"
    _warnings.warn(f"{why}, so this site {outcome}. The file is kept as {kept}")
    return usable


class CheckpointChoice:
    """Lets the trainer's next resume skip an unreadable file, unless the format is the script's."""

    def __init__(self, trainer: Any) -> None:
        self.weights_only: bool | None = None  # as given to fit(), which keeps it nowhere
        self._strategy = trainer.strategy
        self._connector = trainer._checkpoint_connector
        self._connector.resume_start = self._resume_start

    def _resume_start(self, path: str | Path | None = None, **options: Any) -> None:
        del self._connector.resume_start
        self.weights_only = options.get("weights_only")
        strategy = self._strategy
        if path and type(strategy.checkpoint_io).__name__ == "TorchCheckpointIO":
            path = strategy.broadcast(
                _readable_checkpoint(path) if strategy.is_global_zero else None
            )
        self._connector.resume_start(path, **options)
