"""Collectives among the processes of one worker."""

import contextlib
import dataclasses
import datetime
import io
import pickle
import sys
from typing import Any, TypeVar

import numpy
import torch
import torch.distributed as dist

from starling._base import _torch_internals
from starling._base._errors import Error, RunError
from starling._base.gpu import _device
from starling._base.gpu._pieces import pieces
from starling._comm import _gloo_threads
from starling._comm._accounting import totals
from starling._comm._worker_mesh import WorkerMesh

_T = TypeVar("_T")

# A site may wait for the others without a limit. gloo counts milliseconds in 32 bits.
_NO_LIMIT = datetime.timedelta(seconds=2e6)
_LONGEST_CONNECT = 600  # seconds
_CLOSE_TIMEOUT = datetime.timedelta(seconds=10)
_HOST = torch.device("cpu")
_SLOT_BYTES = 4096  # A value that fits is gathered in one collective, together with its size.
_HEADER_BYTES = 8
# A script may give its counts as NumPy's scalars.
_NUMPY_SCALAR = numpy.float64().__reduce__()[0]
_PLAIN_GLOBALS = {
    ("builtins", "range"),
    ("numpy", "dtype"),
    (_NUMPY_SCALAR.__module__, "scalar"),
}


class _RecordUnpickler(pickle.Unpickler):
    """Makes only plain values, and the package's own named tuples, dataclasses and errors."""

    def find_class(self, module: str, name: str) -> Any:
        if (module, name) in _PLAIN_GLOBALS:
            return super().find_class(module, name)
        if module.startswith("starling."):
            kind = getattr(sys.modules.get(module), "__dict__", {}).get(name)
            if (
                isinstance(kind, type)
                and kind.__module__ == module
                and (issubclass(kind, tuple | Error) or dataclasses.is_dataclass(kind))
            ):
                return kind
        raise RunError(f"another process of this worker has sent {module}.{name}, which is no data")


class IntraWorkerGroup:
    """Collectives among the ranks of one worker, such as those of its DDP or FSDP2 group.

    `group` sends tensors from `device`, and is None for a worker with a single process.
    """

    def __init__(
        self,
        group: "dist.ProcessGroup | dist.ProcessGroupGloo | None",
        device: torch.device = _HOST,
    ) -> None:
        self._group = group
        self.device = device
        self.rank: int = 0 if group is None else group.rank()
        self.count: int = 1 if group is None else group.size()

    @classmethod
    def from_script_group(
        cls, group: "dist.ProcessGroup | None", device: torch.device
    ) -> "IntraWorkerGroup":
        """Wraps the group of DDP or FSDP2. Use it only where the script makes no calls on that."""
        if group is None or dist.get_backend(group) == "gloo":
            return cls(group, _HOST)
        return cls(group, device)

    @classmethod
    def on_host(cls, mesh: WorkerMesh, connect_seconds: float) -> "IntraWorkerGroup":
        """Creates a new gloo group, which any thread may use and which can wait for days."""
        if len(mesh.worker_ranks) == 1:
            return cls(None)

        def connect(timeout: datetime.timedelta) -> dist.ProcessGroupGloo:
            store = mesh.new_worker_store().as_torch_store()
            return dist.ProcessGroupGloo(
                store, mesh.rank_in_worker, len(mesh.worker_ranks), timeout
            )

        try:
            with _gloo_threads.without_preemption():
                # A group has one time limit, and only one end of a connection sees it fail.
                _trial = connect(datetime.timedelta(seconds=min(connect_seconds, _LONGEST_CONNECT)))
                return cls(connect(_NO_LIMIT))
        except RuntimeError as error:
            raise RunError(
                "the processes of this worker could not connect over gloo; name their network "
                f"interface in GLOO_SOCKET_IFNAME: {error}"
            ) from error

    def _call(self, name: str, *arguments: object) -> None:
        try:
            getattr(self._group, name)(*arguments).wait()
        except (RuntimeError, AttributeError) as error:  # the second after `close`
            raise RunError(f"another process of this worker has failed: {error}") from error

    def broadcast(self, tensor: torch.Tensor, source: int) -> None:
        if self.count == 1 or not tensor.numel():
            return
        options = dist.BroadcastOptions()
        options.rootRank = source
        for piece in pieces(tensor, _device.chunk()):
            staged = piece.to(self.device).contiguous()
            self._call("broadcast", [staged.view(-1).view(torch.uint8)], options)
            if staged is not piece and self.rank != source:
                piece.copy_(staged)

    def all_gather_rows(self, matrix: torch.Tensor) -> None:
        """Fills each row of a matrix on `device` from the process of that rank."""
        rows = matrix.view(torch.uint8)
        if self.device == _HOST:
            self._call("allgather", [list(rows)], [rows[self.rank].clone()])
        else:
            self._call(_torch_internals.ALL_GATHER_INTO_TENSOR, rows.view(-1), rows[self.rank])

    @totals.waiting()  # Its values are small, so its time is that of the slowest process.
    def _all_gather(self, tensor: torch.Tensor) -> list[torch.Tensor]:
        is_small = tensor.numel() * tensor.element_size() <= _SLOT_BYTES
        if self.device == _HOST and is_small:
            # This takes one hop, where gloo's all-gather goes round a ring.
            copies = tensor.expand(self.count, -1).contiguous()
            table = torch.empty_like(copies)
            self._call("alltoall_base", table, copies, [], [], dist.AllToAllOptions())
            return list(table)
        parts = [torch.empty_like(tensor) for _ in range(self.count)]
        self._call("allgather", [parts], [tensor])
        return parts

    def any(self, flag: bool) -> bool:
        if self.count == 1:
            return flag
        tensor = torch.tensor([int(flag)], device=self.device)
        return bool(torch.cat(self._all_gather(tensor)).any())

    def gather(self, value: _T) -> list[_T]:
        """Returns each process's plain `value`. The group must come from `on_host`."""
        if self.count == 1:
            return [value]
        pickled = pickle.dumps(value)
        payload = len(pickled).to_bytes(_HEADER_BYTES, "little") + pickled
        parts = self._gather_bytes(payload[:_SLOT_BYTES], _SLOT_BYTES)
        longest = max(int.from_bytes(part[:_HEADER_BYTES], "little") for part in parts)
        if _HEADER_BYTES + longest > _SLOT_BYTES:
            parts = self._gather_bytes(payload, _HEADER_BYTES + longest)
        return [_RecordUnpickler(io.BytesIO(part[_HEADER_BYTES:])).load() for part in parts]

    def _gather_bytes(self, payload: bytes, size: int) -> list[bytes]:
        padded = torch.frombuffer(bytearray(payload).ljust(size), dtype=torch.uint8)
        return [part.numpy().tobytes() for part in self._all_gather(padded)]

    def close(self, wait: bool) -> None:
        """Closes a group from `on_host`, which makes the other ranks' pending calls fail.

        With `wait`, they first get time to receive everything.
        """
        group = self._group
        self._group = None
        if wait and group is not None:
            options = dist.BarrierOptions()
            options.timeout = _CLOSE_TIMEOUT
            with contextlib.suppress(RuntimeError):
                group.barrier(options).wait()  # type: ignore[union-attr]  # missing from the stubs
