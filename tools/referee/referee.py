"""Runs a script for CUDA and NCCL, unchanged, on a machine without a GPU.

    torchrun --standalone --nproc_per_node=2 tools/referee/referee.py script.py [arguments]

It needs pip's CUDA build of torch and a C++ compiler. A test imports this module before torch.
docs/gpu_checklist.md says what the referee can and cannot show.
"""

import collections
import ctypes
import fcntl
import hashlib
import os
import runpy
import subprocess
import sys
from pathlib import Path

_HERE = Path(__file__).resolve().parent


def _library() -> Path:
    """Returns the emulated CUDA runtime and NCCL, which the first process compiles."""
    texts = [path.read_bytes() for path in sorted([*_HERE.glob("*.cc"), *_HERE.glob("*.h")])]
    folder = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "starling-referee")
    folder.mkdir(parents=True, exist_ok=True)
    library = folder / f"{hashlib.sha256(b''.join(texts)).hexdigest()[:16]}.so"
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not library.exists():
            # Under the driver's name, so that torch finds no other.
            flags = "-std=c++17 -O1 -shared -fPIC -pthread -Wl,-soname,libcuda.so.1".split()
            flags += [f"-I{_HERE.parents[1]}", "-o", str(folder / "new.so")]
            subprocess.run([os.environ.get("CXX", "c++"), *flags, *_HERE.glob("*.cc")], check=True)
            (folder / "new.so").rename(library)
    return library


if "torch" in sys.modules:
    raise ImportError(
        "import the referee before torch, which binds to the first CUDA that it finds"
    )
_runtime = ctypes.CDLL(str(_library()), ctypes.RTLD_GLOBAL)
_runtime.RefereeHostWaits.restype = _runtime.RefereeNcclKernels.restype = ctypes.c_int64

import aten_on_cpu  # noqa: E402

_kernels = aten_on_cpu.Kernels(_runtime)


def counts() -> collections.Counter[str]:
    """Returns what this process has asked of its GPU so far.

    operations     aten's, each about one kernel
    device_bytes   that they have read and written
    copied_bytes   between host and device
    host_waits     synchronizations, and repeated polls of a thread that computes
    nccl_kernels
    """
    native = {
        "host_waits": _runtime.RefereeHostWaits(),
        "nccl_kernels": _runtime.RefereeNcclKernels(),
    }
    return _kernels.counts + collections.Counter(native)


def set_capacity(size_bytes: int) -> None:
    """Gives this process's GPU less memory than its 64 GiB."""
    _runtime.RefereeSetCapacity(ctypes.c_size_t(size_bytes))


def report_lost_peers() -> None:
    """Lets NCCL report a dead peer as an error, as it can over sockets but not over NVLink."""
    _runtime.RefereeReportLostPeers()


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    sys.modules["referee"] = sys.modules["__main__"]
    del sys.argv[0]
    sys.path[0] = os.path.dirname(os.path.abspath(sys.argv[0]))
    runpy.run_path(sys.argv[0], run_name="__main__")
