"""The interface to the set of workers that train together, and its form for a fixed group."""

import abc
from collections.abc import Callable
from typing import NamedTuple

import torch

from starling import _engine
from starling._base._engine_callbacks import Transport
from starling._comm._communicator import Communicator
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._worker_mesh import WorkerMesh
from starling._method.lanes._exchange_layout import ExchangeLayout
from starling._method.lanes._interfaces import Agent
from starling._method.lanes._lanes import Lanes, LocalLane
from starling._method.plan._loop_plan import Plan
from starling._method.plan._options import Options


class StopRequest(NamedTuple):
    """This process's arguments to should_stop()."""

    is_made: bool
    poll: Callable[[], object] | None  # asks the script again while a site waits for others
    all_sites: bool


class Membership(abc.ABC):
    """The workers that train together, and this process's connections to them.

    The defaults are the answers of a group whose members never change.
    """

    has_joined = False  # whether this worker has joined a run whose members change
    has_freed_site = False  # whether leave() has given up its ports and its place in the run
    stops_alone = False  # whether should_stop() has said so to this site since its last step

    def __init__(self, mesh: WorkerMesh, options: Options, plan: Plan) -> None:
        self._mesh = mesh
        self._options = options
        self._workers = plan.facts.workers

    @abc.abstractmethod
    def connect(self, plan: Plan) -> Communicator:
        """Returns the communicator for collectives outside the engine. All processes call it."""

    @abc.abstractmethod
    def open(self, exchange_layout: ExchangeLayout, lanes: Lanes | None) -> None:
        """Prepares the engine's exchanges. All processes call it, and wait for no other site."""

    def close_for_new_lanes(self) -> None:
        """Closes the connections before `open` is called again. All processes call it."""
        return None

    @property
    @abc.abstractmethod
    def peers(self) -> Transport | _engine.LoopMembers:
        """The transport of an engine without lanes."""

    @abc.abstractmethod
    def average_lane(self, lane: LocalLane, weight: float) -> None:
        """Replaces a lane's weights by their average over the members."""

    @abc.abstractmethod
    def gather_messages(
        self, message: torch.Tensor, lane: LocalLane | None = None
    ) -> list[torch.Tensor]:
        """Returns the bytes of each member that counts, or of its `lane`. They are on the host."""

    @property
    def members(self) -> list[int]:
        return list(range(self._workers))

    @property
    def history(self) -> dict[str, object]:
        """The changes so far, as the config field `faults` takes them."""
        return {}

    @property
    def origin(self) -> str | None:
        """A site's run and its position there, which its checkpoints record."""
        return None

    def restore_origin(self, origin: str) -> None:
        return None

    @property
    def has_parted(self) -> bool:
        """Whether this site has finished an exchange without the others."""
        return False

    @property
    def is_cut_off(self) -> bool:
        """Whether this site is out of its run at present."""
        return False

    @property
    def is_in_loop(self) -> bool:
        """Whether the script is inside a steps() whose members may change."""
        return False

    @property
    def do_all_stop(self) -> bool:
        """Whether the sites have agreed to stop after this step."""
        return False

    def should_stop(self, request: StopRequest, stop_job: Callable[[bool], bool]) -> bool:
        """Returns whether to stop now. `stop_job` decides that among this job's processes."""
        return stop_job(request.is_made)

    def note_final_step(self, steps: int) -> None:
        """Tells later sites that training is over, if this one leaves after `steps` steps."""
        return None

    def check_counted(self, steps: int, holds_average: Callable[[], bool]) -> None:
        """Warns or raises if the last average lacked the other sites, unless `holds_average`."""
        return None

    def raise_interruption(self) -> None:
        """Raises what a signal handler has raised while this site waited for others."""
        return None

    def leave(self, wait: bool) -> None:
        """Lets the other sites continue without this one."""
        return None

    @property
    def learners(self) -> int:
        """How many sites download the state in order to join. All members know it alike."""
        return 0

    @property
    def agent(self) -> Agent | None:
        """The participant in the membership protocol, at a live site."""
        return None

    def set_never_idles(self, never_idles: bool) -> None:
        """Tells the other sites, when this one joins, that it refuses idle steps."""
        return None

    def excuse_waits(self) -> None:
        """Leaves the waits so far out of the advice that a site gets about waiting."""
        return None

    def discount_waits(self, seconds: float) -> None:
        """Says that the GPU has still trained during so much of the site's latest waits."""
        return None

    def metrics(self) -> dict[str, float]:
        return {"members": len(self.members)}


class FixedMembership(Membership):
    """The workers of one job, which exchange over torch.distributed and never change."""

    def connect(self, plan: Plan) -> Communicator:
        facts = plan.facts
        self._comm = ProcessGroupCommunicator(
            self._mesh,
            facts.subgroups,
            plan.parameters.device,
            facts.timeout,
            self._options.deterministic,
            in_pieces=plan.is_whole and not facts.defers_update,
            stays_in_flight=facts.stays_in_flight,
        )
        return self._comm

    def open(self, exchange_layout: ExchangeLayout, lanes: Lanes | None) -> None:
        if lanes is not None:
            lanes.connect([self._comm] * len(lanes.local))

    @property
    def peers(self) -> ProcessGroupCommunicator:
        return self._comm

    def average_lane(self, lane: LocalLane, weight: float) -> None:
        self._comm.average(lane.x, weight)

    def gather_messages(
        self, message: torch.Tensor, lane: LocalLane | None = None
    ) -> list[torch.Tensor]:
        return self._comm.gather_messages(message)
