"""The interface for collectives between workers, apart from the engine's own messages."""

import abc
import enum

import torch

from starling._comm._watchdog import CommProgress


class Call(enum.Enum):
    """A collective call between steps. The value names it in error messages."""

    START = "the start of training"
    FIRST_STEP = "its first step after a start or a resume"
    NEW_WEIGHTS = "its first step after load_state_dict() of the model"
    NEW_PARAMETERS = "its first step with more parameters"
    AVERAGED = "averaged()"
    JOIN = "join()"
    SKIP = "skip_step(), which processes that share a gradient must all call"
    EQUAL_WEIGHTS = "the comparison of weights after a step"
    PROBE = "a measurement of the link"
    PROFILE = "the end of profile()"


class Communicator(abc.ABC):
    """Collectives among this process and its peers, which have the same rank in other workers."""

    progress: CommProgress

    @property
    def orders_streams(self) -> bool:
        """Whether a wait blocks the GPU's stream instead of the host, as under NCCL."""
        return False

    @property
    def has_aborted(self) -> bool:
        return False

    @property
    def has_undefined_values(self) -> bool:
        """Whether the GPU has computed with values that never arrived."""
        return False

    @property
    def has_pending(self) -> bool:
        """Whether an exchange was posted for which nobody has waited yet."""
        return False

    @property
    def may_post_early(self) -> bool:
        """False if workers could then post the messages of several methods in different orders."""
        return True

    def warm_up(self, peers: list[int], size: int) -> None:
        """Makes the connections that all-reduces of `size` bytes and messages to `peers` need."""
        return None

    def intra_worker_barrier(self) -> None:
        """Waits for the worker's other processes, each of which may have a late peer."""
        return None

    def check_worker_processes(self) -> None:
        """Raises if an exchange has failed in another process of this worker.

        Call it after `synchronize` wherever those processes forward what they receive.
        """
        return None

    @abc.abstractmethod
    def synchronize(self) -> None:
        """Raises unless all values that were waited for have arrived."""

    @abc.abstractmethod
    def checked_barrier(self, call: Call, *numbers: int) -> list[list[int]]:
        """Checks that all workers are in `call`, and returns each one's `numbers` (at most 7).

        Every call between steps begins with it, because collectives of different sizes would crash
        the backend.
        """

    @abc.abstractmethod
    def sum(self, values: torch.Tensor) -> torch.Tensor:
        """Replaces a flat tensor by its sum over the workers."""

    @abc.abstractmethod
    def average(self, values: torch.Tensor, weight: float | None = None) -> torch.Tensor:
        """Like `sum`, but divides by the workers' total `weight`, or else by their number."""

    @abc.abstractmethod
    def broadcast(self, tensor: torch.Tensor, worker: int = 0) -> None:
        """Replaces a tensor of any type by that of `worker`."""

    @abc.abstractmethod
    def mean(self, tensor: torch.Tensor) -> None:
        """Replaces a floating-point tensor by its mean. Values that all share keep their bits."""

    @abc.abstractmethod
    def abort(self) -> None:
        """Ends what is in flight, so that peers know at once and no buffer is written later."""

    def abandon(self) -> None:
        """Prepares a `close` that the peers may make much later."""
        return None

    @abc.abstractmethod
    def close(self, wait: bool) -> None:
        """Frees the connections. With `wait`, the peers get time to finish."""
