"""For tests that start the program hundreds of times, most of which is loading LibTorch."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from tools.warm_start import warm_start

_DEBIAN = Path("/usr/lib/x86_64-linux-gnu")
# Debian's LibTorch is linked with these and uses no symbol of them. They bring 186 libraries along.
_OPENCV = (
    "calib3d core dnn features2d flann highgui imgcodecs imgproc optflow video videoio ximgproc"
)
_UNUSED = [f"libopencv_{part}.so.406" for part in _OPENCV.split()] + [
    "libavcodec.so.59",
    "libavformat.so.59",
    "libavutil.so.57",
    "libswresample.so.4",
    "libswscale.so.6",
]


def _leave_out_unused_libraries(folder: Path) -> None:
    if not (_DEBIAN / "libtorch_cpu.so.1.13").exists():
        return
    for name in _UNUSED:
        (folder / name).symlink_to(_DEBIAN / "libdl.so.2")  # which is empty
    searched = [str(folder), os.environ.get("LD_LIBRARY_PATH")]
    os.environ["LD_LIBRARY_PATH"] = ":".join(filter(None, searched))


def _inherit_cpu_level(program: list[str], folder: Path) -> None:
    """Spares the program the second start with which it fixes its level (core/cpu_level.h)."""
    launcher = folder / "launcher.py"
    launcher.write_text(
        f"#!{sys.executable}\nimport json, os\nprint(json.dumps(dict(os.environ)))\n"
    )
    launcher.chmod(0o755)
    printed = subprocess.run(
        [*program, "train"],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        env=os.environ | {"STARLING_LAUNCHER": str(launcher)},
    ).stdout
    if printed:  # Otherwise the level is inherited already.
        os.environ.update(json.loads(printed))
        del os.environ["STARLING_LAUNCHER"]


def _spare_mpi_its_search() -> None:
    """Open MPI would look for fast networks and GPUs at every start, and then choose ob1."""
    os.environ.setdefault("OMPI_MCA_pml", "ob1")
    os.environ.setdefault("HWLOC_PLUGINS_PATH", os.devnull)
    os.environ.setdefault("HWLOC_COMPONENTS", "-x86,-linuxio")


def prepare(*program: str) -> None:
    """Changes the environment that child processes get. `program` starts any driver."""
    folder = Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
    _leave_out_unused_libraries(folder)
    _inherit_cpu_level(list(program), folder)
    _spare_mpi_its_search()


def warm(program: str) -> str:
    """Prepares, and returns what starts `program` as a fork of a loaded one (tools/warm_start)."""
    prepare(program)
    os.environ.update(warm_start.variables(program))
    return warm_start.CLIENT


def warm_package(installation: Any) -> None:
    """Makes the package start its program warm. `installation` is starling._base._installation."""
    client = warm(*installation.command())
    installation.command = lambda: [client]
