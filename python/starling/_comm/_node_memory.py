"""Host memory that the replicas of a worker share within a node.

It lies in anonymous files (memfd), which siblings open through /proc. These take no room in
/dev/shm, and the kernel frees them with their last user, also after SIGKILL.
"""

import contextlib
import ctypes
import fcntl
import mmap
import os
import secrets
import weakref
from collections.abc import Callable, Iterator
from pathlib import Path

import torch

from starling._comm._intra_worker_group import IntraWorkerGroup

_MFD_CLOEXEC = 1


def _memfd_create(name: str) -> int:
    """Calls the C library, because conda-forge's Python lacks os.memfd_create."""
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), "memfd_create has failed")
    return descriptor


def _node_id() -> str:
    """Returns a text that is equal in the processes that see each other's process ids."""
    return Path("/proc/sys/kernel/random/boot_id").read_text() + os.readlink("/proc/self/ns/pid")


class _Mapping(mmap.mmap):
    """Keeps its file's descriptor open, because a sibling's search could miss one that moves."""

    _file: "MemoryFile"

    def __new__(cls, file: "MemoryFile", flags: int) -> "_Mapping":
        self = super().__new__(cls, file.descriptor, 0, flags)
        self._file = file
        return self


class MemoryFile:
    """An anonymous file, which stays open while it or one of its tensors is in use."""

    def __init__(self, descriptor: int, is_new: bool) -> None:
        self.descriptor = descriptor
        self.is_new = is_new  # whether this process has created it
        weakref.finalize(self, os.close, descriptor).atexit = False

    def shared(self, dtype: torch.dtype) -> torch.Tensor:
        return torch.frombuffer(_Mapping(self, mmap.MAP_SHARED), dtype=dtype)

    def copy_on_write(self, dtype: torch.dtype) -> torch.Tensor:
        """Returns a tensor that follows the file, except in the pages that this process writes."""
        return torch.frombuffer(_Mapping(self, mmap.MAP_PRIVATE), dtype=dtype)


def _find_in_process(pid: int, name: str) -> MemoryFile | None:
    link = f"/memfd:{name} (deleted)"
    for path in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError), contextlib.ExitStack() as stack:
            if os.readlink(path) != link:
                continue
            # The process may give that number to another file at any time.
            pinned = os.open(path, os.O_PATH)
            stack.callback(os.close, pinned)
            own_path = f"/proc/self/fd/{pinned}"
            if os.readlink(own_path) == link:
                return MemoryFile(os.open(own_path, os.O_RDWR), is_new=False)
    return None


class NodeMemory:
    """Named files in the memory of a node. Only the constructor is collective.

    Where the system allows no sharing, each process acts as a node of its own.
    """

    def __init__(self, replicas: IntraWorkerGroup) -> None:
        self._prefix = replicas.gather(f"starling-{secrets.token_hex(8)}-")[0]
        node = None
        with contextlib.suppress(OSError):
            self._offered_lock = self._create("lock", 0)
            node = _node_id()
        processes = replicas.gather((node, os.getpid()))
        self._pids = [pid for their_node, pid in processes if node and their_node == node]
        self._lock = self._find("lock") if len(self._pids) > 1 else None

    def _create(self, name: str, size: int) -> MemoryFile:
        file = MemoryFile(_memfd_create(self._prefix + name), is_new=True)
        os.ftruncate(file.descriptor, size)
        return file

    def _find(self, name: str) -> MemoryFile | None:
        for pid in self._pids:
            with contextlib.suppress(OSError):
                if file := _find_in_process(pid, self._prefix + name):
                    return file
        return None

    @contextlib.contextmanager
    def _opened_exclusively(self, name: str, size: int) -> Iterator[MemoryFile | None]:
        if self._lock is None:
            yield None
            return
        name = f"{name}-{size}"
        fcntl.lockf(self._lock.descriptor, fcntl.LOCK_EX)
        try:
            file = None
            with contextlib.suppress(OSError):  # as under `ulimit -f`
                file = self._find(name) or self._create(name, size)
            yield file
        finally:
            fcntl.lockf(self._lock.descriptor, fcntl.LOCK_UN)

    def open(self, name: str, size: int) -> MemoryFile | None:
        """Returns a file that a sibling has open, else one of zeros, or None without sharing."""
        with self._opened_exclusively(name, size) as file:
            return file

    def snapshot(
        self, name: str, count: int, dtype: torch.dtype, fill: Callable[[torch.Tensor], None]
    ) -> torch.Tensor | None:
        """Returns a private vector whose pages are shared with snapshots of the same name.

        `fill` gets zeros or a sibling's values, and should write only what differs.
        """
        with self._opened_exclusively(name, count * torch.finfo(dtype).bits // 8) as file:
            if file is None:
                return None
            if file.is_new:
                fill(file.shared(dtype))
        vector = file.copy_on_write(dtype)
        if not file.is_new:
            fill(vector)
        return vector
