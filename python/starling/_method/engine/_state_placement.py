"""Moves a site's outer state to the GPU where it fits, for method="auto" without offload=.

Each process decides alone, because the host and the GPU compute the same bits.
"""

import functools
import sys
import weakref
from typing import NamedTuple, Protocol

import torch

from starling._base import _torch_internals
from starling._base.gpu import _device

# The optimizer's state exists from the second step on, and the third begins as all later ones do.
_STEPS_UNTIL_PEAK = 3
_FRAGMENTATION = 1.1  # the memory that the allocator needs for each byte of tensors
_WORKSPACE_VECTORS = 5  # the temporaries of an operation, in vectors of its size
_SCRATCH_SHARE = 1 / 8  # of a vector


class StateSize(NamedTuple):
    """The size of one process's outer state."""

    elements: int  # of each vector
    item_size: int
    is_narrow: bool  # The momentum has bfloat16.
    has_lanes: bool  # A turn then needs a copy of the weights.

    def workspace_bytes(self) -> int:
        """Of encoding and decoding."""
        return self.item_size * _WORKSPACE_VECTORS * min(self.elements, _device.chunk())

    def temporary_bytes(self) -> int:
        return self.workspace_bytes() + self.item_size * self.has_lanes * self.elements

    def gpu_bytes(self) -> int:
        """Includes the temporaries."""
        vectors = (2.5 if self.is_narrow else 3) + _SCRATCH_SHARE
        return int(self.item_size * vectors * self.elements) + self.temporary_bytes()


class MovableState(Protocol):
    """The outer state of one process, which begins on the host whenever its engine restarts."""

    def outer_state_size(self) -> StateSize: ...
    def is_state_on_gpu(self) -> bool: ...
    def move_state(self, to_gpu: bool) -> None: ...


_placements: "weakref.WeakSet[StatePlacement]" = weakref.WeakSet()


def _advise_on_failed_allocation(*_: int) -> None:
    for placement in _placements:
        placement.note_failed_allocation()


@functools.cache
def _observe_failed_allocations() -> None:
    _torch_internals.on_gpu_out_of_memory(_advise_on_failed_allocation)


def _usable_bytes(device: torch.device) -> int:
    free, total = torch.cuda.mem_get_info(device)
    allowed = int(total * torch.cuda.get_per_process_memory_fraction(device))
    return min(free + torch.cuda.memory_reserved(device), allowed)


def _peak_bytes(device: torch.device) -> int:
    """Leaves out cached blocks, which torch releases when it needs room."""
    return int(_FRAGMENTATION * torch.cuda.max_memory_allocated(device))


def _has_statistics() -> bool:
    """Only torch's own allocator reports both its peak and its failures."""
    return torch.cuda.get_allocator_backend() == "native"


def _size_text(size_bytes: int) -> str:
    return f"{max(0, size_bytes) / 1e6:,.1f} MB"


def _has_room_for(size_bytes: int, device: torch.device) -> bool:
    """Whether that is at most half of what the job's peak so far leaves free."""
    return _has_statistics() and size_bytes <= (_usable_bytes(device) - _peak_bytes(device)) / 2


def has_room_on_gpu(size: StateSize, device: torch.device) -> bool:
    return _has_room_for(size.gpu_bytes(), device)


class DrainReserve:
    """Decides once whether a GPU keeps a workspace for the drain of a state that cannot move."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._steps = 0

    def is_due(self, state: MovableState) -> bool:
        """Counts a step. The job's own peak is known before the reserve could displace it."""
        self._steps += 1
        if self._steps != _STEPS_UNTIL_PEAK:
            return False
        return _has_room_for(state.outer_state_size().workspace_bytes(), self._device)


class StatePlacement:
    """Watches the peak of one GPU's memory, and takes at most half of what that leaves free."""

    def __init__(self, device: torch.device, rank: int) -> None:
        self._device = device
        self._rank = rank
        self._trained_steps = 0
        self._peak = 0  # The script may reset torch's own.
        self._is_decided = False
        self._has_failed = False
        self._is_allocating = False
        self.is_on_gpu = False
        _placements.add(self)

    def note_failed_allocation(self) -> None:
        if self.is_on_gpu and not (self._has_failed or self._is_allocating):
            # A warning might raise, inside torch's allocator.
            print(
                'starling: an allocation has failed on the GPU, where method="auto" keeps its '
                "outer state until the next turn. If the script cannot go on, pass offload=True",
                file=sys.stderr,
                flush=True,
            )
            self._has_failed = True

    def _free_at_peak(self) -> int:
        self._peak = max(self._peak, _peak_bytes(self._device))
        return _usable_bytes(self._device) - self._peak

    def before_update(self, state: MovableState, has_trained: bool, mixes: bool) -> None:
        """Moves the state if need be. The step's backward pass has ended."""
        self._trained_steps += has_trained
        if not mixes or self._trained_steps < _STEPS_UNTIL_PEAK:
            return
        if self._is_decided and not self.is_on_gpu:
            return
        if not _has_statistics():
            self._is_decided = True
            return
        size = state.outer_state_size()
        needed = size.gpu_bytes()
        free = self._free_at_peak()
        was_on_gpu = self.is_on_gpu
        if self._is_decided:  # The job's growth has used up half of the reserve, or more.
            self.is_on_gpu = not self._has_failed and free >= needed / 2
        else:
            self._is_decided = True
            self.is_on_gpu = 0 < needed <= free / 2
            _observe_failed_allocations()
        if self.is_on_gpu:
            self.is_on_gpu = self._make_room(state, size.temporary_bytes())
        if not self.is_on_gpu:
            state.move_state(to_gpu=False)
        if self.is_on_gpu != was_on_gpu:
            self._report_move(needed, free)

    def _report_move(self, needed: int, free: int) -> None:
        room = f"the job's peak leaves {_size_text(free)} free"
        if self.is_on_gpu:
            move = f"to the GPU, where {room}"
        else:
            cause = "an allocation has failed" if self._has_failed else f"{room} on the GPU"
            move = f"to host memory for good, because {cause}. Its turns take longer there"
        print(
            f"starling: rank {self._rank} has moved its outer state of {_size_text(needed)} {move}",
            file=sys.stderr,
            flush=True,
        )

    def _make_room(self, state: MovableState, temporary_bytes: int) -> bool:
        """Returns whether the state is on the GPU, and torch has cached the turn's temporaries."""
        self._is_allocating = True
        try:
            if not state.is_state_on_gpu():
                state.move_state(to_gpu=True)
            torch.empty(temporary_bytes, dtype=torch.uint8, device=self._device)
        except torch.cuda.OutOfMemoryError:
            self._has_failed = True
            return False
        finally:
            self._is_allocating = False
        return True
