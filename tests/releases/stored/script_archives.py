"""Opens the archives that hold a release's script, for the tests in python/release_tests."""

import importlib
import json
import re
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
    "auto_checkpoint": ["49ad9885"],
    "adapter_sites": ["49ad9885", "8211d3ee"],
    "fsdp2": ["49ad9885"],
    "auto_saves": ["8211d3ee"],
    "auto_distributed": ["8211d3ee"],
    "auto_nodes": ["8211d3ee"],
    "auto_labs": ["8211d3ee", "53c977d4", "36e30b42"],
    "auto_frameworks": ["8211d3ee"],
    "auto_fsdp2": ["8211d3ee"],
    "auto_stages": ["53c977d4"],
    "gossip": ["53c977d4"],
    "quantized": ["36e30b42"],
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


def put_back(stored: Path, sites: Any) -> None:
    """Copies sites' disks here. Only the ports and the store's place become those of `sites`."""
    shutil.copytree(stored, ".", dirs_exist_ok=True)
    for file in Path().glob("site?/site.textproto"):
        text = file.read_text().replace("/FOLDER", str(Path.cwd()))
        first, *rest = re.split(r"(?<=port: )\d+", text)
        ports = [sites.folder(site).rpartition("_")[2] for site in (0, 1)]
        file.write_text(first + "".join(a + b for a, b in zip(ports, rest, strict=True)))


def arithmetic() -> str:
    """Names what decides the rounding of torch's kernels. MKL has its own for Intel's CPUs."""
    vendor = " of Intel" if "GenuineIntel" in Path("/proc/cpuinfo").read_text() else ""
    return f"torch {torch.__version__} with {torch.backends.cpu.get_cpu_capability()}{vendor}"


def assert_as_stored(found: Any, wanted: Any, folder: Path) -> None:
    """Compares bitwise, unless the archive in `folder` was written with other arithmetic."""
    if json.loads((folder / "writer.json").read_text())["arithmetic"] == arithmetic():
        torch.testing.assert_close(found, wanted, rtol=0, atol=0)
    else:
        assert_near(found, wanted)


def assert_near(found: Any, wanted: Any) -> None:
    # The tolerance is for other versions of torch, and other processors.
    torch.testing.assert_close(found, wanted, rtol=0, atol=5e-6)
