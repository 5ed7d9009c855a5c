"""Lets one process save its state while the lanes of the others have an exchange in flight.

Those processes may be blocked in a barrier of the script by then, so a background thread in each of
them drains the exchange on request.
"""

import contextlib
import threading
from collections.abc import Callable
from concurrent.futures import Future

import torch

from starling._base.gpu import _device
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._worker_mesh import WorkerMesh
from starling._method.lanes._executor import DaemonExecutor

_POLL_SECONDS = 0.1
# torch's allocator serves tensors of up to 1 MiB from a pool of their own.
_SMALL_BLOCKS = 8 * [1 << 20]


class PendingOuterStep:
    """An outer step that is still in flight, and that any rank of the worker can have drained.

    All ranks of the worker must construct it together.
    """

    def __init__(
        self, mesh: WorkerMesh, intra_group: IntraWorkerGroup, device: torch.device
    ) -> None:
        self._intra_group = intra_group
        self._device = device
        self._thread = DaemonExecutor()
        self._store = mesh.new_worker_store()  # It names the latest outer step to drain.
        self._stream = _device.stream(device, is_new=True)
        self._outer_step = 0
        self._wake = threading.Event()
        self._draining: Future[None] | None = None
        self._workspace_sizes: list[int] = []
        self._workspace: list[torch.Tensor] = []

    def reserve_workspace(self, size_bytes: int) -> None:
        """Keeps GPU memory for a drain's temporaries from now on.

        The drain's stream cannot use the blocks that the script's stream has cached, and releasing
        those waits for the script's barrier.
        """
        self._workspace_sizes = [size_bytes, *_SMALL_BLOCKS]

    def _hold_workspace(self) -> None:
        if self._workspace or not self._workspace_sizes:
            return
        with _device.on_stream(self._stream), contextlib.suppress(torch.cuda.OutOfMemoryError):
            self._workspace = [
                torch.empty(size, dtype=torch.uint8, device=self._device)
                for size in self._workspace_sizes
            ]

    def __bool__(self) -> bool:
        return self._draining is not None

    def begin(self, drain: Callable[[IntraWorkerGroup], None]) -> None:
        """Starts to watch for requests. All ranks run `drain` if any requests it before `end`."""
        self._outer_step += 1
        self._wake.clear()
        self._hold_workspace()
        script_stream = _device.stream(self._device)
        if self._stream is not None and script_stream is not None:
            self._stream.wait_stream(script_stream)
        self._draining = self._thread.submit(self._watch, drain)

    def _watch(self, drain: Callable[[IntraWorkerGroup], None]) -> None:
        try:
            is_last_check = False
            while self._store.get("drain") != str(self._outer_step):
                if is_last_check:
                    return
                is_last_check = self._wake.wait(_POLL_SECONDS)
            self._workspace = []
            # The script's stream may be blocked by its barrier.
            with _device.on_stream(self._stream):
                drain(self._intra_group)
            if self._stream is not None:
                self._stream.synchronize()
        except BaseException:
            self._intra_group.close(wait=False)
            raise

    def drain(self) -> None:
        """Asks all ranks to drain the outer step, and waits until this one has."""
        if self._draining is not None:
            if not self._draining.done():
                self._store.set("drain", str(self._outer_step))
            self._wake.set()
            self._draining.result()

    def end(self) -> None:
        """Stops watching. Call it right after a barrier, when no rank can be making a request."""
        draining = self._draining
        self._draining = None
        self._wake.set()
        if draining is not None:
            draining.result()

    def close(self, wait: bool) -> None:
        self._draining = None
        self._wake.set()
        self._thread.close()
        self._workspace = []
        self._intra_group.close(wait)
