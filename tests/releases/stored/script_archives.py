"""Opens the archives that hold a release's script, for the tests in python/release_tests."""

import importlib
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import torch

HERE = Path(__file__).absolute().parent
RELEASES = {
    "checkpoints": ["36e5f7e9", "d77703c9"],
    "loop_sites": ["36e5f7e9", "d77703c9"],
    "lanes": ["d77703c9"],
    "frameworks": ["d77703c9"],
    "auto_sites": ["49ad9885"],
    "adapter_sites": ["49ad9885"],
    "fsdp2": ["49ad9885"],
}


def each(part: str) -> Iterator[tuple[Path, ModuleType]]:
    """Yields the folder of each release's archive, and the script in it."""
    for release in RELEASES[part]:
        with tempfile.TemporaryDirectory() as scratch:
            shutil.unpack_archive(HERE / f"{release}.{part}.tar.xz", scratch)
            folder = Path(scratch, f"{release}.{part}")
            try:
                with mock.patch.object(sys, "path", [str(folder), *sys.path]):
                    yield folder, importlib.import_module(part)
            finally:
                for file in folder.glob("*.py"):
                    sys.modules.pop(file.stem, None)


def assert_near(found: Any, wanted: Any) -> None:
    # The tolerance is for other versions of torch, and other processors.
    torch.testing.assert_close(found, wanted, rtol=0, atol=5e-6)
