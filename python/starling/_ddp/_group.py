"""The connections among the processes that average their gradients in every step."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import torch
import torch.distributed as dist

from starling._base._errors import RunError
from starling._base.gpu import _device
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._watchdog import out_of_step_message
from starling._comm._worker_mesh import WorkerMesh
from starling._ddp._status import Rows, StatusExchange, StepPhase

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup

_PLACES = {StepPhase.AT_UPDATE: "step()", StepPhase.BETWEEN_STEPS: "a call between steps"}


class ReplicaGroup:
    """The processes of `among`, or all. They construct it together.

    Their statuses travel between the hosts, so that no host waits for its GPU.
    """

    def __init__(self, among: "ProcessGroup | None", device: torch.device, timeout: float) -> None:
        def connect(sends_from: torch.device) -> ProcessGroupCommunicator:
            mesh = WorkerMesh(None, device, among)
            return ProcessGroupCommunicator(mesh, (), sends_from, timeout, False, in_pieces=False)

        self._among = among
        self._device = device
        self.comm = connect(device)
        self._status_comm = connect(torch.device("cpu"))
        self.status = StatusExchange(self._status_comm)
        self._mesh = self.comm.progress.mesh
        self.size = self._mesh.workers
        self.rank = self._mesh.worker

    def gather(self, position: StepPhase, numbers: Sequence[float] = ()) -> Rows:
        """Returns each process's `numbers`, once all have ended their backward passes."""
        self._status_comm.progress.record_thread()
        rows = self.status.gather(position, numbers, _PLACES[position])
        for process, row in enumerate(rows):
            if row[0] != position:
                here = f"{self._mesh.name(self.rank)} is in {_PLACES[position]}"
                there = f"{self._mesh.name(process)} is in {_PLACES[StepPhase(int(row[0]))]}"
                raise RunError(out_of_step_message(here, there))
        return [row[1 : 1 + len(numbers)] for row in rows]

    def broadcast_object(self, value: object, source: int) -> Any:
        values = [value]
        with _device.current(self._device):  # NCCL takes the current GPU.
            dist.broadcast_object_list(values, self._mesh.ranks[source], self._among)
        return values[0]

    def count_step(self) -> None:
        """Lets the watchdog say after how many steps a process is stuck."""
        for comm in self.comm, self._status_comm:
            with comm.progress.ending_step():
                pass

    def abort(self) -> None:
        self.comm.abort()
        self._status_comm.abort()

    def close(self, wait: bool) -> None:
        self.status.close()
        for comm in self._status_comm, self.comm:
            comm.abandon()  # The others may close much later, and need nothing more of this one.
            comm.close(wait)
