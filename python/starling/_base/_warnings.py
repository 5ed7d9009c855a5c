"""Warnings that point at the line of the user's script."""

import sys
import types
import warnings
from collections.abc import Iterator
from typing import Any, NamedTuple

FRAMEWORKS = {"accelerate", "lightning", "lightning_fabric", "pytorch_lightning"}
FRAMEWORKS |= {"torchmetrics", "transformers", "trl"}
_SKIPPED_PACKAGES = {"contextlib", "starling", "threading", "torch"}


class Line(NamedTuple):
    """The source location to which a warning is attributed."""

    file: str
    number: int
    module: dict[str, Any]  # its globals


def package_of(frame: types.FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def callers() -> Iterator[types.FrameType]:
    """Yields the frames of scripts and frameworks, from the inside out."""
    frame: types.FrameType | None = sys._getframe()
    while frame is not None:
        if package_of(frame) not in _SKIPPED_PACKAGES:
            yield frame
        frame = frame.f_back


def script_line() -> Line | None:
    """Returns the script's current line, or None at exit and in an autograd thread."""
    frame = next((caller for caller in callers() if package_of(caller) not in FRAMEWORKS), None)
    return Line(frame.f_code.co_filename, frame.f_lineno, frame.f_globals) if frame else None


def warn(text: str, line: Line | None = None) -> None:
    show(f"starling: {text}", line)


def show(text: str, line: Line | None = None) -> None:
    """Issues a UserWarning, which Python shows once per line and can filter by its first words."""
    file, number, module = line or script_line() or Line("starling", 0, globals())
    registry = module.setdefault("__warningregistry__", {})
    name = str(module.get("__name__"))
    warnings.warn_explicit(text, UserWarning, file, number, name, registry)
