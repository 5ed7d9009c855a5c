"""Finds the workers' files that version 0.3.0 has put directly beside a Lightning checkpoint."""

import os
import re
from collections.abc import Callable, Iterable
from pathlib import Path


def worker_file_beside(checkpoint: str | Path, rank: int) -> str:
    return f"{checkpoint}.worker{rank}"


def intended_checkpoint(
    path: str | Path, names_beside: Callable[[str], Iterable[str]]
) -> str | Path:
    """Returns the latest Slurm checkpoint if Lightning has misread its version, or else `path`.

    Lightning takes a file hpc_ckpt_1.ckpt.worker2 for hpc_ckpt_12.ckpt. `names_beside` lists the
    names in the checkpoint's folder that match a pattern.
    """
    folder, requested_name = os.path.split(path)
    match = re.fullmatch(r"hpc_ckpt_(\d+)\.ckpt", requested_name)
    if not match:
        return path
    versions = {name: int("0" + re.sub(r"\D", "", name)) for name in names_beside("hpc_ckpt_*")}
    checkpoints = [name for name in versions if name.endswith(".ckpt")]
    if requested_name in checkpoints or not checkpoints or int(match[1]) != max(versions.values()):
        return path
    return os.path.join(folder, max(checkpoints, key=versions.__getitem__))
