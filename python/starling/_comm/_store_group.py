"""Collectives among a worker's processes through torch.distributed's store.

It is slower than gloo, but every process of a job reaches it.
"""

import contextlib
import itertools
import threading
import time

import torch

from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._store import poll, with_timeout
from starling._comm._worker_mesh import WorkerMesh
from starling._errors import RunError
from starling._gpu._pieces import pieces

_PIECE_BYTES = 4 << 20  # TCPStore refuses values above 8 MiB.
_FIRST_POLL_SECONDS = 0.0005
_LONGEST_POLL_SECONDS = 0.05
_HEARTBEAT_SECONDS = 1.0
_CLOSE_SECONDS = 10.0


class StoreIntraWorkerGroup(IntraWorkerGroup):
    """A fallback for `IntraWorkerGroup.on_host` that sends through the store instead of gloo.

    A process without a heartbeat for `timeout` seconds counts as dead.
    """

    def __init__(self, mesh: WorkerMesh, timeout: float) -> None:
        super().__init__(None)
        self.rank = mesh.rank_in_worker
        self.count = len(mesh.worker_ranks)
        self._store = mesh.new_worker_store()
        self._timeout = timeout + _HEARTBEAT_SECONDS
        self._calls = itertools.count()
        self._closed = threading.Event()
        threading.Thread(
            target=self._send_heartbeats, name="starling-heartbeat", daemon=True
        ).start()

    def _send_heartbeats(self) -> None:
        with contextlib.suppress(RuntimeError):  # The store may be gone.
            while not self._closed.wait(_HEARTBEAT_SECONDS):
                self._store.add(f"beats/{self.rank}")

    def _await_all(self, key: str) -> None:
        """Waits until every process has added to a counter. Raises if one closes or dies first."""
        beats = [0] * self.count
        deadline = time.monotonic() + self._timeout

        def have_all_arrived() -> bool:
            nonlocal beats, deadline
            # This is read first, because a process may arrive and then close.
            is_closed = self._store.count("closed") > 0
            if self._store.count(key) == self.count:
                return True
            if is_closed:
                raise RuntimeError("it has closed its connection")
            latest = [self._store.count(f"beats/{rank}") for rank in range(self.count)]
            if all(new > old for new, old in zip(latest, beats, strict=True)):
                beats = latest
                deadline = time.monotonic() + self._timeout
            elif time.monotonic() > deadline:
                raise RuntimeError("it has sent no heartbeat within mixing.timeout_seconds")
            return False

        poll(have_all_arrived, pause=_FIRST_POLL_SECONDS, max_pause=_LONGEST_POLL_SECONDS)

    def _exchange(self, payload: bytes) -> list[bytes]:
        """Returns each process's bytes. The last reader deletes them from the store."""
        call = str(next(self._calls))
        store = self._store.scoped(call)
        keys = [str(rank) for rank in range(self.count)]
        try:
            store.set(keys[self.rank], payload)
            store.add("written")
            self._await_all(f"{call}/written")
            values = [store.get_existing(key) for key in keys]
            if store.add("read") == self.count:
                for key in *keys, "written", "read":
                    store.delete(key)
        except RuntimeError as error:
            raise RunError(f"another process of this worker has failed: {error}") from error
        return values

    def broadcast(self, tensor: torch.Tensor, source: int) -> None:
        if not tensor.numel():
            return
        for piece in pieces(tensor, _PIECE_BYTES // tensor.element_size()):
            if self.rank == source:
                self._exchange(_to_bytes(piece))
            else:
                piece.copy_(_from_bytes(self._exchange(b"")[source], piece))

    def all_gather_rows(self, matrix: torch.Tensor) -> None:
        for source, row in enumerate(matrix):
            self.broadcast(row, source)

    def _all_gather(self, tensor: torch.Tensor) -> list[torch.Tensor]:
        return [_from_bytes(values, tensor) for values in self._exchange(_to_bytes(tensor))]

    def close(self, wait: bool) -> None:
        if self._closed.is_set():
            return
        self._closed.set()

        def leave() -> None:
            self._store.add("closed")
            # The store may end with this process, and the others must have read all by then.
            if wait:
                poll(
                    lambda: self._store.count("closed") >= self.count,
                    _CLOSE_SECONDS,
                    pause=_LONGEST_POLL_SECONDS,
                )

        with_timeout(leave, _CLOSE_SECONDS + 1)


def _to_bytes(tensor: torch.Tensor) -> bytes:
    dense = torch.empty(tensor.shape, dtype=tensor.dtype, device="cpu").copy_(tensor.detach())
    return dense.view(-1).view(torch.uint8).numpy().tobytes()


def _from_bytes(values: bytes, like: torch.Tensor) -> torch.Tensor:
    return torch.frombuffer(bytearray(values), dtype=like.dtype).view(like.shape)
