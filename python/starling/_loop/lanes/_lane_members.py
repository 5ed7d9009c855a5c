"""Stands for _engine.LoopMembers and its Roster where the outer step runs in lanes (_lanes.py).

To the other sites each lane is a process. A process without a lane hears of all in the meetings.
"""

import dataclasses
from typing import Any

from starling import _engine
from starling._gpu import _device
from starling._loop.engine._preemption import PreemptionHandler
from starling._loop.lanes._executor import LaneObserver
from starling._loop.lanes._lanes import Lanes, LocalLane


@dataclasses.dataclass
class _SiteStatus:
    living: list[int] = dataclasses.field(default_factory=list)
    history: list[Any] = dataclasses.field(default_factory=list)
    is_member: bool = False
    origin: str = ""
    has_parted: bool = False
    do_all_stop: bool = False
    failure: str = ""
    waited: float = 0


class LaneMembers(LaneObserver):
    """It answers a call for each field of _Status."""

    def __init__(
        self, lanes: Lanes, members: list[_engine.LoopMembers], preemption: PreemptionHandler | None
    ) -> None:
        """`members` are those of the own lanes. A replay has no `preemption`."""
        self._lanes, self._members, self._preemption = lanes, members, preemption
        self._rosters = [roster for one in members if (roster := one.roster())]
        self._received, self._has_pushed_state, self._stops_all = _SiteStatus(), False, False
        self._lanes_of_run: int | None = None
        lanes.connect(members)
        lanes.executor.observe(self)

    def __getattr__(self, name: str) -> Any:
        heard = getattr(self._received, name)
        if hasattr(_engine.Roster, name):  # The lane that has fared worst speaks for all.
            own: Any = sorted(
                self._rosters, key=lambda one: (not one.has_parted(), not one.failure())
            )
        else:
            own = sorted(self._members, key=lambda one: one.is_member())
        return getattr(own[0], name) if own else lambda: heard

    def roster(self) -> "LaneMembers | None":
        return self if self._preemption else None

    def status_to_send(self) -> Any:
        tells = self._lanes.leave_some_idle and self._lanes.executor.intra_group.rank == 0
        status = {name: getattr(self, name)() for name in vars(self._received) if tells}
        return status, self._stops_all, self.lanes_of_run()

    def receive_status(self, notes: list[Any]) -> None:
        (status, *_), stops, counts = zip(*notes, strict=True)
        self._received = _SiteStatus(**status)
        self._lanes_of_run = next((count for count in counts if count is not None), None)
        if any(stops):
            self.stop_all()

    def abandon(self, why: str) -> None:
        self._received.failure = self._received.failure or why
        for roster in self._rosters:
            roster.abandon(why)
        if self._preemption:
            self._preemption.follow()

    def lanes_of_run(self) -> int | None:
        counts = (roster.lanes_of_run() for roster in self._rosters)
        return next((count for count in counts if count is not None), self._lanes_of_run)

    def set_origin(self, text: str) -> bool:
        self._received.origin = text
        return all(roster.set_origin(text) for roster in self._rosters)

    def set_total(self, total: int) -> None:
        for roster in self._rosters:
            roster.set_total(total)

    def stop_all(self) -> None:
        self._stops_all = True
        for roster in self._rosters:
            roster.stop_all()

    def before_step(self, step: int, transfer: Any) -> int | None:
        lanes = self._lanes
        if not self._has_pushed_state:
            self._has_pushed_state = True
            lanes.push_weights()
            lanes.push_frozen()
            lanes.push_state(transfer.engine(anew=False))

        def turn(lane: LocalLane) -> tuple[int | None, bool, bool]:
            own = transfer.of_lane(lane)
            return lane.peers.before_step(step, own), own.has_state, own.has_frozen

        steps, states, frozen = zip(*lanes.run(turn, lanes.leave_some_idle), strict=True)
        if any(states):
            self._take_download(transfer, any(frozen))
        following: int | None = steps[0]
        return following

    def _take_download(self, transfer: Any, has_frozen: bool) -> None:
        lanes, local_engine = self._lanes, transfer.engine(anew=False)
        lanes.begin_outer_step()
        if lanes.executor.intra_group.any(has_frozen):
            lanes.pull_weights(frozen=True)
        lanes.pull_weights()
        lanes.pull_state(local_engine)
        local_engine.restart_optimizer()
        if lanes.leave_some_idle:
            transfer.broadcast_in_worker(lanes.executor.intra_group)

    def sum(self, address: int, count: int, float64: bool, round: int) -> list[int]:
        """Each lane adds up all of the values, as each process of another site does."""
        lanes, values = self._lanes, _device.view((address, count, "F64" if float64 else "F32"))
        copies = {lane: values.clone() for lane in lanes.own[1:]}

        def add(lane: LocalLane) -> Any:
            return lane.peers.sum(copies.get(lane, values).data_ptr(), count, float64, round)

        counted: list[int] = lanes.run(add, lanes.leave_some_idle)[0]
        if lanes.leave_some_idle:
            lanes.executor.intra_group.broadcast(values, 0)
        return counted

    def leave(self, waits: bool) -> None:
        for roster in () if waits else self._rosters:  # A landing may hold the crew's lock.
            roster.abandon("this site has left the run")
        self._lanes.executor.run(lambda index: self._members[index].leave(waits), gathers=False)
