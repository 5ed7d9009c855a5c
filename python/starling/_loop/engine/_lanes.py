"""Runs the outer step in lanes, each with an engine of its own.

Lane i of n has the rows that FSDP2 would give to process i of n. A process may have several lanes
or none. Its own engine, the home, makes the local steps and holds the method's state for what the
process holds of the model. So checkpoints do not depend on the lanes.
"""

import functools
from collections.abc import Callable, Mapping
from typing import Any

import torch

from starling import _engine
from starling._comm._siblings import Siblings
from starling._comm._store_siblings import StoreSiblings
from starling._comm._team import Team
from starling._gpu import _device
from starling._loop.engine import _engine_state
from starling._loop.engine._crew import Crew
from starling._loop.engine._flight import Flight
from starling._loop.engine._loop_plan import Plan
from starling._loop.engine._sharing import LanePlan, Sharing
from starling._loop.model._holding import Rows, rows_of, spread
from starling._loop.model._parameters import is_channels_last, local

_Tensors = Mapping[torch.Tensor, torch.Tensor]  # by parameter
_Sides = tuple[_Tensors, _Tensors, list[_Tensors]]  # the arguments of a push or a pull


class OwnLane:
    """A lane of this process."""

    engine: _engine.LoopWorker

    def __init__(self, lane: LanePlan, count: int, home: Plan) -> None:
        self.plan, self._count, self._worker = lane, count, home.worker
        size, like = lane.facts.bucket_ends[-1], home.parameters
        # With offload the engine only copies x, so that can rest on the host too.
        place: Any = {"dtype": like.dtype, "device": "cpu" if lane.facts.offloads else like.device}
        self.x = x = torch.zeros(size, **place)
        self._g = g = functools.cache(lambda: torch.empty(size, **place))
        if home.on_gpu:
            self._addresses = [_device.lend(size * x.element_size(), get) for get in (lambda: x, g)]
        else:
            self._addresses = [x.data_ptr(), g().data_ptr()]
        self.frozen: dict[torch.Tensor, torch.Tensor] = {}
        self._earlier_bytes = 0

    def connect(self, peers: Any, sum_over_lanes: Any) -> None:
        self.peers, self._sum = peers, sum_over_lanes
        self._start()

    def _start(self) -> None:
        x, g = self._addresses
        self.engine = _engine.LoopWorker(
            self.plan.of_engine, self._worker, x, g, self.peers, lambda *_: None, self._sum, None
        )
        self.engine.set_lrs([1.0])

    def restart(self) -> None:
        self._earlier_bytes = self.bytes_sent
        del self.engine  # first, so that its memory is free
        self._start()

    @property
    def bytes_sent(self) -> int:
        return self._earlier_bytes + self.engine.bytes_sent()

    def rows(self, parameter: torch.Tensor) -> range:
        return rows_of(parameter, self.plan.number, self._count)

    def cut(self, vector: torch.Tensor) -> _Tensors:
        parts = {}
        for one, at in zip(self.plan.params, self.plan.facts.offsets, strict=True):
            shape = torch.Size([len(self.rows(one)), *one.shape[1:]])
            flat, own = vector[at : at + shape.numel()], local(one)
            if is_channels_last(own):
                parts[one] = flat.view(shape[0], *shape[2:], shape[1]).movedim(-1, 1)
            else:
                parts[one] = flat.view(shape)
        return parts

    def close(self) -> None:
        for name in "engine", "peers", "_sum":
            vars(self).pop(name, None)
        for address in self._addresses:
            _device.free(address)


class Lanes:
    """All of a worker's processes make each call, but for `land`, and `seed` under DDP."""

    def __init__(self, team: Team, plan: Plan, sharing: Sharing, has_gloo: bool) -> None:
        def on_host() -> Siblings:
            return Siblings.on_host(team) if has_gloo else StoreSiblings(team, plan.facts.timeout)

        self._parameters, self._holding, self._all = plan.parameters, sharing.holding, sharing.lanes
        device, count = plan.parameters.device, len(self._all)
        self.own = [OwnLane(one, count, plan) for one in self._all if one.owner == team.position]
        self.leave_some_idle = count < sharing.holding.processes
        self.crew = Crew(on_host(), len(self.own), device)
        self._siblings = Siblings.of_script(sharing.holding.group, device)
        self._flight = Flight(team, on_host(), device) if plan.facts.stays_in_flight else None
        self._tokens = 0.0

    def connect(self, peers: list[Any]) -> None:
        for index, (lane, own) in enumerate(zip(self.own, peers, strict=True)):
            lane.connect(own, functools.partial(self._sum, index))

    def _sum(self, index: int, squares: float, _: float | None) -> tuple[float, float]:
        return self.crew.sum(index, squares), self._tokens

    def run(self, job: Callable[[OwnLane], Any], meets: bool = True) -> list[Any]:
        if self._flight:  # A lane must not wait for a process that waits for a landing.
            self.crew.siblings.any(False)
        return self.crew.run(lambda index: job(self.own[index]), meets)

    def _push(self, like: _Tensors, home: _Tensors, parts: list[_Tensors]) -> None:
        """Fills each own lane's `parts`. `like` has the whole shapes, and the types to send."""
        holding, pairs = self._holding, list(zip(self.own, parts, strict=True))
        for one in like:
            targets = [Rows(lane.rows(one), part.get(one)) for lane, part in pairs]
            for source in range(holding.shards):
                rows = Rows(holding.rows(one, source), home.get(one))
                siblings = self._siblings if holding.shards > 1 else Siblings(None)
                spread(siblings, source, rows, like[one], targets)

    def _pull(
        self, like: _Tensors, home: _Tensors, parts: list[_Tensors], via: Siblings | None = None
    ) -> None:
        own = {lane.plan.number: part for lane, part in zip(self.own, parts, strict=True)}
        for one in like:
            target = Rows(self._holding.rows(one, self._holding.position), home.get(one))
            for lane in self._all:
                values = own.get(lane.number, {}).get(one)
                rows = Rows(rows_of(one, lane.number, len(self._all)), values)
                spread(via or self._siblings, lane.owner, rows, like[one], [target])

    def _of_model(self, frozen: bool) -> _Sides:
        params = self._parameters.frozen() if frozen else self._parameters.of_worker
        parts = [lane.frozen if frozen else lane.cut(lane.x) for lane in self.own]
        return {p: p for p in params}, {p: local(p) for p in params}, parts

    def push_weights(self) -> None:
        self._push(*self._of_model(frozen=False))

    def pull_weights(self, frozen: bool = False) -> None:
        self._pull(*self._of_model(frozen))
        self._parameters.read()

    def push_frozen(self) -> None:
        """A lane hands them to a joiner at any time, so it keeps a copy of other shards' rows."""
        for one in self._parameters.frozen():
            for lane in self.own:
                rows = lane.rows(one)
                if self._holding.shards == 1:
                    lane.frozen[one] = Rows(rows_of(one, 0, 1), local(one)).cut(rows)
                else:
                    shape = len(rows), *one.shape[1:]
                    lane.frozen[one] = torch.empty(shape, dtype=one.dtype, device="cpu")
        if self._holding.shards > 1:
            self._push(*self._of_model(frozen=True))

    def _state(self, home: _engine.LoopWorker) -> list[Any]:
        """Returns each of the algorithm's tensors, first the home's and then the own lanes'."""
        states = [*map(_engine_state.entries, [home, *(lane.engine for lane in self.own)])]
        return [[state[name] for state in states] for name in _engine_state.others(states[0], ())]

    def _of_vector(self, home: torch.Tensor, lanes: list[torch.Tensor]) -> _Sides:
        parameters = self._parameters
        return (
            {
                p: torch.empty(p.shape, dtype=home.dtype, device="meta")
                for p in parameters.of_worker
            },
            dict(zip(parameters.params, parameters.cut(home), strict=True)),
            [lane.cut(vector) for lane, vector in zip(self.own, lanes, strict=True)],
        )

    def seed(self, home: _engine.LoopWorker) -> None:
        """Gives the lanes the home's state."""
        for whole, *parts in self._state(home):
            if whole.is_floating_point():
                self._push(*self._of_vector(whole, parts))
            else:
                for counter in parts:
                    counter.copy_(whole)

    def pull_state(self, home: _engine.LoopWorker, via: Siblings | None = None) -> None:
        for whole, *parts in self._state(home):
            if whole.is_floating_point():
                self._pull(*self._of_vector(whole, parts), via=via)
            else:
                (via or self.crew.siblings).broadcast(whole.copy_([whole, *parts][-1]), 0)

    def meet(self, tokens: float = 0) -> None:
        """Precedes work that changes the lanes' state."""
        self._tokens = sum(self.crew.siblings.gather(tokens))
        if self._flight is not None:
            self._flight.end()

    def leave_in_flight(self, home: _engine.LoopWorker) -> None:
        def land(siblings: Siblings) -> None:
            with self.crew.lock:
                for lane in self.own:
                    lane.engine.quiesce()
                self.pull_state(home, siblings)

        assert self._flight is not None
        self._flight.begin(land)

    def land(self) -> None:
        """Brings the home up to date with what is in flight."""
        if self._flight is not None:
            self._flight.land()

    def average(self, of_lane: Callable[[OwnLane], None]) -> None:
        """Replaces the model's weights by what `of_lane` makes of each lane's x."""
        # A joiner of eager DiLoCo gets x as the last mixing has left it.
        kept = [(lane.x, lane.x.to("cpu", copy=True)) for lane in self.own if self._flight]
        self.push_weights()
        self.run(of_lane)
        self.pull_weights()
        for x, values in kept:
            x.copy_(values)

    def hang_up(self, wait: bool = False) -> None:
        if self._flight is not None:
            self._flight.close(wait)
        self.crew.siblings.close(wait)

    def close(self, wait: bool) -> None:
        self.hang_up(wait)
        self.crew.close()
        with self.crew.lock:
            for lane in self.own:
                lane.close()
