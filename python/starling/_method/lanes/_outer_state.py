"""The copy of the lanes' state that a process saves, loads and edits without the others."""

import torch

from starling import _engine
from starling._base.gpu import _device
from starling._base.gpu._pieces import zeros
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._node_memory import MemoryFile, NodeMemory
from starling._method.plan import _engine_state
from starling._model._parameters import Parameters

_HOST = torch.device("cpu")


class OuterState:
    """Gives memory to the algorithm's vectors, which are virtual in the local engine.

    The replicas on a node share one copy. It changes only in a collective update, so never while
    one of them saves. A process's edits, such as a load, stay private until the next update.
    A state that is not `on_host` stays on the GPU, where each process has its own copy.
    """

    def __init__(self, parameters: Parameters, on_host: bool, memory: NodeMemory | None) -> None:
        self._device = _HOST if on_host else parameters.device
        self._parameters = parameters
        self._memory = memory if self._device == _HOST else None
        self._engine: _engine.LoopWorker | None = None
        self._vectors: dict[str, torch.Tensor] = {}
        self._files: dict[str, MemoryFile | None] = {}
        self._shared: dict[str, torch.Tensor] = {}
        self._copies: dict[str, int] = {}  # in the whole worker

    @torch.inference_mode(False)  # An evaluation may restart the engine, and steps write to it.
    def start(self, local_engine: _engine.LoopWorker) -> None:
        """Takes the values with which the algorithm starts."""
        parameters = self._parameters
        self._engine = local_engine

        def allocate(name: str, state: _device.Buffer | bytes) -> bytes | None:
            if isinstance(state, bytes):
                return state
            address, count, type_name = state
            if name in (_engine_state.ANCHOR, _engine_state.INTERVAL_START):
                self._vectors[name] = self._copy(None)
            elif count and not address:
                dtype = torch.bfloat16 if type_name == "BF16" else parameters.dtype
                self._vectors[name] = zeros(count, dtype, self._device)
            return None

        local_engine.visit_state(allocate)

    def _copy(self, vector: torch.Tensor | None) -> torch.Tensor:
        """Returns a copy of `vector`, or else of the weights."""
        return self._parameters.copy_to_host(vector).to(self._device)

    def stop(self) -> None:
        self._engine = None
        self._vectors = {}

    @torch.inference_mode(False)
    def visit_state(self, visit: _engine_state.Visitor) -> None:
        def visit_entry(name: str, state: _device.Buffer | bytes) -> bytes | None:
            replacement = visit(name, self._vectors.get(name, state))
            if isinstance(replacement, torch.Tensor):
                self._vectors[name] = self._copy(replacement)
                return None
            return replacement

        assert self._engine is not None
        self._engine.visit_state(visit_entry)

    def begin_update(self, name: str, host_group: IntraWorkerGroup) -> torch.Tensor:
        """Returns the memory for a vector's new values. The first update must write all of them."""
        vector = self._vectors[name]
        if name not in self._files:
            size = len(vector) * vector.element_size()
            file = self._memory.open(name, size) if self._memory else None
            self._files[name] = file
            if file is not None:
                self._shared[name] = file.shared(vector.dtype)
            self._copies[name] = sum(host_group.gather(self.is_writer(name)))
        return self._shared.get(name, vector)

    def is_writer(self, name: str) -> bool:
        """Whether this process stores the broadcast values for all that share its copy."""
        file = self._files[name]
        return file is None or file.is_new

    def has_one_copy(self, name: str) -> bool:
        return self._copies[name] == 1

    def end_update(self, host_group: IntraWorkerGroup) -> None:
        host_group.any(False)  # Nobody may read before all have written.
        for name, file in self._files.items():
            if file is not None:
                self._vectors[name] = file.copy_on_write(self._vectors[name].dtype)

    def close(self) -> None:
        self.stop()
        self._memory = None
        self._files = {}
        self._shared = {}
