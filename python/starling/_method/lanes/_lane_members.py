"""The replacement for _engine.LoopMembers and its agent where the outer step runs in lanes.

To the other sites each lane is a process. A process without a lane learns the site's status from
the all-gather that ends each run of the LaneExecutor.
"""

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple, TypeVar

from starling import _engine
from starling._base.gpu import _device
from starling._comm._terms import Property
from starling._method.lanes._executor import LaneObserver
from starling._method.lanes._interfaces import Agent, ProcessTransfer
from starling._method.lanes._lanes import Lanes, LocalLane

_Value = TypeVar("_Value")


@dataclasses.dataclass
class _SiteStatus:
    """A site's membership status, as its first process reports it to those without a lane."""

    living: list[int] = dataclasses.field(default_factory=list)
    history: list[dict[str, object]] = dataclasses.field(default_factory=list)
    is_member: bool = False
    origin: str = ""
    has_parted: bool = False
    do_all_stop: bool = False
    failure: str = ""
    waited: float = 0
    training_share: float = 1
    learners: int = 0
    sites_that_never_idle: list[int] = dataclasses.field(default_factory=list)
    exchange_seconds: tuple[int, float, float] = (0, 0, 0)


class _ProcessStatus(NamedTuple):
    """What each process of a site reports to the others after its lanes have run."""

    site: _SiteStatus
    stops_all: bool
    lanes_of_run: int | None


class _LaneStart(NamedTuple):
    """The step that a lane is to make next, and what it has downloaded for that."""

    step: int | None
    has_state: bool
    has_frozen: bool


def _first_known(values: Iterable[_Value | None]) -> _Value | None:
    return next((value for value in values if value is not None), None)


class LaneMembers(LaneObserver):
    """Combines the memberships of a process's lanes into one `Members` and one `Agent`.

    Where the lanes differ, the one in the worst state answers for all.
    """

    def __init__(
        self,
        lanes: Lanes,
        members: list[_engine.LoopMembers],
        on_abandon: Callable[[], None] | None,
    ) -> None:
        """`members` are those of this process's lanes. A replay has no `on_abandon`."""
        self._lanes = lanes
        self._members = members
        self._on_abandon = on_abandon
        agents = [lane_members.agent() for lane_members in members]
        self._agents = [agent for agent in agents if agent]
        self._received = _SiteStatus()
        self._has_pushed_state = False
        self._stops_all = False
        self._lanes_of_run: int | None = None
        lanes.connect(members)
        lanes.executor.observe(self)

    def _worst_members(self) -> _engine.LoopMembers:
        return min(self._members, key=lambda lane_members: lane_members.is_member())

    def _worst_agent(self) -> _engine.MembershipAgent:
        return min(self._agents, key=lambda agent: (not agent.has_parted(), not agent.failure()))

    def living(self) -> list[int]:
        return self._worst_members().living() if self._members else self._received.living

    def history(self) -> list[dict[str, object]]:
        return self._worst_members().history() if self._members else self._received.history

    def is_member(self) -> bool:
        return self._worst_members().is_member() if self._members else self._received.is_member

    def origin(self) -> str:
        return self._worst_agent().origin() if self._agents else self._received.origin

    def has_parted(self) -> bool:
        return self._worst_agent().has_parted() if self._agents else self._received.has_parted

    def do_all_stop(self) -> bool:
        return self._worst_agent().do_all_stop() if self._agents else self._received.do_all_stop

    def failure(self) -> str:
        return self._worst_agent().failure() if self._agents else self._received.failure

    def waited(self) -> float:
        return self._worst_agent().waited() if self._agents else self._received.waited

    def training_share(self) -> float:
        shares = (agent.training_share() for agent in self._agents)
        return min(shares, default=self._received.training_share)

    def learners(self) -> int:
        return self._worst_agent().learners() if self._agents else self._received.learners

    def sites_that_never_idle(self) -> list[int]:
        if not self._agents:
            return self._received.sites_that_never_idle
        return self._worst_agent().sites_that_never_idle()

    def exchange_seconds(self) -> tuple[int, float, float]:
        return (
            self._agents[0].exchange_seconds() if self._agents else self._received.exchange_seconds
        )

    def set_never_idles(self, never_idles: bool) -> None:
        for agent in self._agents:
            agent.set_never_idles(never_idles)

    def set_contribution(self, weight: float, rejections: int) -> None:
        for agent in self._agents:
            agent.set_contribution(weight, rejections)

    def excuse_waits(self) -> None:
        for agent in self._agents:
            agent.excuse_waits()

    def discount_waits(self, seconds: float) -> None:
        for agent in self._agents:
            agent.discount_waits(seconds)

    def set_properties(self, properties: Sequence[Property]) -> None:
        for agent in self._agents:
            agent.set_properties(properties)

    def set_stopping(self, is_stopping: bool) -> None:
        for agent in self._agents:
            agent.set_stopping(is_stopping)

    def agent(self) -> Agent | None:
        return self if self._on_abandon else None

    def status_to_send(self) -> _ProcessStatus:
        site = _SiteStatus()
        if self._lanes.has_idle_processes and self._lanes.executor.intra_group.rank == 0:
            site = _SiteStatus(
                living=self.living(),
                history=self.history(),
                is_member=self.is_member(),
                origin=self.origin(),
                has_parted=self.has_parted(),
                do_all_stop=self.do_all_stop(),
                failure=self.failure(),
                waited=self.waited(),
                training_share=self.training_share(),
                learners=self.learners(),
                sites_that_never_idle=self.sites_that_never_idle(),
                exchange_seconds=self.exchange_seconds(),
            )
        return _ProcessStatus(site, self._stops_all, self.lanes_of_run())

    def receive_status(self, statuses: list[_ProcessStatus]) -> None:
        self._received = statuses[0].site
        self._lanes_of_run = _first_known(status.lanes_of_run for status in statuses)
        if any(status.stops_all for status in statuses):
            self.stop_all()

    def abandon(self, why: str) -> None:
        self._received.failure = self._received.failure or why
        for agent in self._agents:
            agent.abandon(why)
        if self._on_abandon:
            self._on_abandon()

    def lanes_of_run(self) -> int | None:
        counts = [agent.lanes_of_run() for agent in self._agents]
        return _first_known([*counts, self._lanes_of_run])

    def set_origin(self, text: str) -> bool:
        self._received.origin = text
        return all(agent.set_origin(text) for agent in self._agents)

    def set_total(self, total: int) -> None:
        for agent in self._agents:
            agent.set_total(total)

    def note_final_step(self, steps: int) -> None:
        for agent in self._agents:
            agent.note_final_step(steps)

    def stop_all(self) -> None:
        self._stops_all = True
        for agent in self._agents:
            agent.stop_all()

    def before_step(self, step: int, transfer: ProcessTransfer) -> int | None:
        lanes = self._lanes
        if not self._has_pushed_state:
            self._has_pushed_state = True
            lanes.push_weights()
            lanes.push_frozen()
            transfer.engine(False)  # It reads the model, and ends a step that has begun.
            lanes.push_state()
            lanes.pull_state()  # This frees the copies that a start or a load has made.

        def before_lane_step(lane: LocalLane) -> _LaneStart:
            lane_transfer = transfer.of_lane(lane)
            next_step = lane.members.before_step(step, lane_transfer)
            return _LaneStart(next_step, lane_transfer.has_state, lane_transfer.has_frozen)

        starts = lanes.run(before_lane_step, lanes.has_idle_processes)
        if any(start.has_state for start in starts):
            self._apply_download(transfer, any(start.has_frozen for start in starts))
        return starts[0].step

    def _apply_download(self, transfer: ProcessTransfer, has_frozen: bool) -> None:
        lanes = self._lanes
        local_engine = transfer.engine(False)
        lanes.begin_outer_step()
        if lanes.executor.intra_group.any(has_frozen):
            lanes.pull_weights(frozen=True)
        lanes.pull_weights()
        lanes.pull_state()
        local_engine.restart_optimizer()
        if lanes.has_idle_processes:
            transfer.broadcast_in_worker(lanes.executor.intra_group)

    def sum(self, address: int, count: int, float64: bool, round: int) -> list[int]:
        """All-reduces all of the values in each lane, as each process of another site does."""
        lanes = self._lanes
        values = _device.view((address, count, "F64" if float64 else "F32"))
        copies = {lane: values.clone() for lane in lanes.local[1:]}

        def add(lane: LocalLane) -> list[int]:
            return lane.members.sum(copies.get(lane, values).data_ptr(), count, float64, round)

        counted = lanes.run(add, lanes.has_idle_processes)[0]
        if lanes.has_idle_processes:
            lanes.executor.intra_group.broadcast(values, 0)
        return counted

    def leave(self, waits: bool) -> None:
        if not waits:
            # A thread that drains the pending outer step may hold the executor's lock.
            for agent in self._agents:
                agent.abandon("this site has left the run")
        self._lanes.executor.run(lambda index: self._members[index].leave(waits), gathers=False)
