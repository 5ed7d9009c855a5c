"""The interface of the two kinds of training: torch's all-reduce with a hook, and the engine."""

import contextlib
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

import torch

from starling._comm._accounting import StepClock
from starling._ddp._replicas import Replicas
from starling._loop._by_worker import ByWorker
from starling._loop._first_step import StepCounter
from starling._loop._regimes import Regimes
from starling._loop._stop import Stop
from starling._loop._training import Training
from starling._method.engine._session import Session
from starling._method.plan._options import Options
from starling._profiling._profile import Profiler
from starling._stepping._steps import Idling

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.distributed.algorithms.join import JoinHook

Block = contextlib.AbstractContextManager[None]


class LoopRequest(NamedTuple):
    """The arguments of steps()."""

    total: int
    share: Iterable[object]
    find_schedulers: bool
    idling: Idling


class Owner(Protocol):
    """What a kind of training needs of the Trainings that holds it."""

    base: Session
    options: Options
    optimizers: "weakref.WeakSet[torch.optim.Optimizer]"
    replicas: Replicas | None
    current: "TrainingKind"
    stop: Stop
    clock: StepClock
    is_open: bool

    def share(self, training: "TrainingKind", regimes: Regimes) -> None: ...
    def change_to_engine(self, options: Options) -> None: ...


class TrainingKind(Protocol):
    """What trains a model now: a SynchronousTraining, or its EngineTrainings.

    A method without a comment implements the public one of its name.
    """

    @property
    def step(self) -> int:
        """The number of the script's next step. It asks no other process."""

    @property
    def updates(self) -> int:
        """The steps that this process has made, which no checkpoint changes."""

    @property
    def counters(self) -> Sequence[StepCounter]:
        """The trainings that count steps, each for the optimizers that it has."""

    @property
    def bytes_sent(self) -> int: ...
    @property
    def is_in_iteration(self) -> bool: ...
    @property
    def is_inside_averaged(self) -> bool: ...

    # Optimizers.

    def take(self, owner: Owner, optimizer: torch.optim.Optimizer) -> None:
        """Trains with an optimizer of the model from now on. It asks no other process."""

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None: ...

    def needs_settling(self, is_training: bool) -> bool:
        """Returns whether `settle` is due before the next forward pass."""

    def settle(self, may_communicate: bool) -> None:
        """Resumes from a loaded state, and makes a change of method that is due.

        After a load, or with `may_communicate`, it may run a barrier, so all ranks must call it.
        """

    def step_optimizer(
        self,
        inner: torch.optim.Optimizer | None,
        closure: Callable[[], Any] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> Any:
        """Implements step() of starling.Optimizer. The last two arguments are GradScaler's."""

    def state_dict(self, inner: torch.optim.Optimizer | None) -> dict[str, Any]: ...
    def load_state_dict(
        self, inner: torch.optim.Optimizer | None, state: dict[str, Any]
    ) -> None: ...

    # Steps.

    def before_forward(self, syncs: bool) -> None:
        """Runs before each forward pass that records gradients. `syncs` is False in no_sync()."""

    def start_counting(self) -> None:
        """Starts the trainings of all known optimizers. It is a collective call."""

    def begin_loop(self, owner: Owner, total: int) -> None:
        """Does that for steps(), before the loop's first step is settled."""

    def steps(self, owner: Owner, request: LoopRequest) -> Iterator[int]: ...
    def skip_step(self) -> None: ...
    def join(self, owner: Owner, throws: bool, of_active: bool) -> Block: ...
    def join_hook(self, owner: Owner, of_active: bool) -> "JoinHook": ...

    def stay_synchronous(self, obstacle: str) -> bool:
        """Rules out a change to local steps, and returns whether the training is synchronous."""

    def gradient_group(self) -> "ProcessGroup | None":
        """Returns the processes that average their gradients in the next step, if any do."""

    # Averages.

    def average(self, exact: bool) -> None: ...

    def averaged(self, of_training: Callable[[Training], Block]) -> Block:
        """Inside, the model is the average, which `of_training` makes for one of the engine's."""

    def end_with_average(self) -> None:
        """Follows the run's last update. All processes call it."""

    def forget_average(self) -> None:
        """Makes average() exchange the weights again, which the script has changed since."""

    # Measurements.

    @property
    def profiler(self) -> object:
        """The one that records now, or None."""

    def set_profiler(self, profiler: Profiler) -> None: ...
    def distance_to_average(self) -> float | None: ...
    def by_worker(self) -> ByWorker: ...

    def remove(self, owner: Owner) -> None:
        """Gives back the optimizers of a wrapper that closes."""
