"""The interfaces of the Python objects whose methods the C++ engine calls by name."""

from collections.abc import Callable
from typing import Protocol

import torch

from starling._base.gpu._device import Buffer
from starling._engine import LoopWorker

# Sends or fills so many bytes at an address, and returns False if the download was cut short.
MoveBytes = Callable[[int, int], bool]


class Transport(Protocol):
    """Carries the engine's messages. Each operation returns a handle for `wait`."""

    def exchange(
        self, sends: list[tuple[int, Buffer]], receives: list[tuple[int, Buffer]], /
    ) -> int: ...
    def all_reduce(self, members: list[int], buffer: Buffer, /) -> int | None: ...
    def wait(self, handle: int, /) -> None: ...


class ReplicaGroup(Protocol):
    """The processes of a worker that hold the same weights, and split each message."""

    rank: int
    count: int

    def broadcast(self, tensor: torch.Tensor, source: int, /) -> None: ...
    def any(self, flag: bool, /) -> bool: ...


class WaitCallbacks(Protocol):
    """The calls that the engine makes while a site waits for other sites."""

    def log(self, text: str, /) -> None: ...
    def wants_to_leave(self) -> bool: ...
    def interrupt(self, error: BaseException, /) -> None: ...


class TransferCallbacks(Protocol):
    """The calls by which the engine sends a site's state to a joiner, or receives it."""

    def engine(self, anew: bool, /) -> LoopWorker: ...
    def begin_download(self) -> None: ...
    def digest_of_state(self) -> str: ...
    def digest_of_frozen(self) -> str: ...
    def save(self, move: MoveBytes, frozen: bool, with_optimizer: bool, /) -> None: ...
    def load(self, move: MoveBytes, frozen: bool, with_optimizer: bool, /) -> None: ...
