"""Stands for _engine.LoopMembers and its Roster where the outer step runs in lanes (_lanes.py).

To the other sites each lane is a process. A process without a lane hears of all in the meetings.
"""

import dataclasses
from typing import Any

from starling import _engine
from starling._gpu import _device
from starling._loop.engine._crew import Observer
from starling._loop.engine._departure import Departure
from starling._loop.engine._lanes import Lanes, OwnLane


@dataclasses.dataclass
class _Status:
    living: list[int] = dataclasses.field(default_factory=list)
    history: list[Any] = dataclasses.field(default_factory=list)
    is_member: bool = False
    origin: str = ""
    has_parted: bool = False
    do_all_stop: bool = False
    failure: str = ""
    waited: float = 0


class LaneMembers(Observer):
    """It answers a call for each field of _Status."""

    def __init__(
        self, lanes: Lanes, members: list[_engine.LoopMembers], departure: Departure | None
    ) -> None:
        """`members` are those of the own lanes. A replay has no `departure`."""
        self._lanes, self._members, self._departure = lanes, members, departure
        self._rosters = [roster for one in members if (roster := one.roster())]
        self._heard, self._is_seeded, self._stops_all = _Status(), False, False
        self._lanes_of_run: int | None = None
        lanes.connect(members)
        lanes.crew.observe(self)

    def __getattr__(self, name: str) -> Any:
        heard = getattr(self._heard, name)
        if hasattr(_engine.Roster, name):  # The lane that has fared worst speaks for all.
            own: Any = sorted(
                self._rosters, key=lambda one: (not one.has_parted(), not one.failure())
            )
        else:
            own = sorted(self._members, key=lambda one: one.is_member())
        return getattr(own[0], name) if own else lambda: heard

    def roster(self) -> "LaneMembers | None":
        return self if self._departure else None

    def note(self) -> Any:
        tells = self._lanes.leave_some_idle and self._lanes.crew.siblings.position == 0
        status = {name: getattr(self, name)() for name in vars(self._heard) if tells}
        return status, self._stops_all, self.lanes_of_run()

    def hear(self, notes: list[Any]) -> None:
        (status, *_), stops, counts = zip(*notes, strict=True)
        self._heard = _Status(**status)
        self._lanes_of_run = next((count for count in counts if count is not None), None)
        if any(stops):
            self.stop_all()

    def abandon(self, why: str) -> None:
        self._heard.failure = self._heard.failure or why
        for roster in self._rosters:
            roster.abandon(why)
        if self._departure:
            self._departure.follow()

    def lanes_of_run(self) -> int | None:
        counts = (roster.lanes_of_run() for roster in self._rosters)
        return next((count for count in counts if count is not None), self._lanes_of_run)

    def set_origin(self, text: str) -> bool:
        self._heard.origin = text
        return all(roster.set_origin(text) for roster in self._rosters)

    def set_total(self, total: int) -> None:
        for roster in self._rosters:
            roster.set_total(total)

    def stop_all(self) -> None:
        self._stops_all = True
        for roster in self._rosters:
            roster.stop_all()

    def before_step(self, step: int, hand_over: Any) -> int | None:
        lanes = self._lanes
        if not self._is_seeded:
            self._is_seeded = True
            lanes.push_weights()
            lanes.push_frozen()
            lanes.seed(hand_over.engine(anew=False))

        def turn(lane: OwnLane) -> tuple[int | None, bool, bool]:
            own = hand_over.of_lane(lane)
            return lane.peers.before_step(step, own), own.has_state, own.has_frozen

        steps, states, frozen = zip(*lanes.run(turn, lanes.leave_some_idle), strict=True)
        if any(states):
            self._take_download(hand_over, any(frozen))
        following: int | None = steps[0]
        return following

    def _take_download(self, hand_over: Any, has_frozen: bool) -> None:
        lanes, home = self._lanes, hand_over.engine(anew=False)
        lanes.meet()
        if lanes.crew.siblings.any(has_frozen):
            lanes.pull_weights(frozen=True)
        lanes.pull_weights()
        lanes.pull_state(home)
        home.restart_optimizer()
        if lanes.leave_some_idle:
            hand_over.pass_on(lanes.crew.siblings)

    def sum(self, address: int, count: int, float64: bool, round: int) -> list[int]:
        """Each lane adds up all of the values, as each process of another site does."""
        lanes, values = self._lanes, _device.view((address, count, "F64" if float64 else "F32"))
        copies = {lane: values.clone() for lane in lanes.own[1:]}

        def add(lane: OwnLane) -> Any:
            return lane.peers.sum(copies.get(lane, values).data_ptr(), count, float64, round)

        counted: list[int] = lanes.run(add, lanes.leave_some_idle)[0]
        if lanes.leave_some_idle:
            lanes.crew.siblings.broadcast(values, 0)
        return counted

    def leave(self, waits: bool) -> None:
        for roster in () if waits else self._rosters:  # A landing may hold the crew's lock.
            roster.abandon("this site has left the run")
        self._lanes.crew.run(lambda index: self._members[index].leave(waits), meets=False)
