"""The replacement for _engine.LoopWorker where the outer step runs in lanes (_lanes.py)."""

from typing import NamedTuple

from starling import _engine
from starling._loop.lanes._lanes import Lanes, LocalLane
from starling._loop.plan import _engine_state
from starling._loop.plan._loop_plan import Plan


class _OuterStepResult(NamedTuple):
    """What one lane's engine reports after an outer step."""

    shares: list[float]
    norms: list[float]
    do_anchors_differ: bool
    was_rejected: bool
    changed: range  # the elements of its x


class LaneEngine:
    """A StepEngine that runs local steps on the local engine, and outer steps on one per lane."""

    def __init__(self, local_engine: _engine.LoopWorker, lanes: Lanes, plan: Plan) -> None:
        self._local_engine = local_engine
        self._lanes = lanes
        lanes.start(local_engine)
        self._plan = plan
        self._tokens: float | None = None
        self._results = [_OuterStepResult([], [], False, False, range(0))]  # by lane
        self._mixes = False
        self._applies_mean = False
        self._rejections = 0
        self._earlier_bytes = self._bytes_of_lanes()
        self._may_be_edited = True  # whether the OuterState may be newer than the lanes'

    def set_tokens(self, tokens: float) -> None:
        self._tokens = tokens

    def set_interval(self, interval: int, applies_mean: bool, trained_steps: int) -> None:
        self._applies_mean = applies_mean
        self._local_engine.set_interval(interval, applies_mean, trained_steps)
        for lane in self._lanes.local:
            lane.engine.set_interval(interval, applies_mean, trained_steps)

    def begin_step(self) -> None:
        self._mixes = self._local_engine.mixes_in(self._local_engine.steps())

    def bucket_ready(self, bucket: int) -> None:
        pass

    def end_step(self) -> None:
        local_engine = self._local_engine
        plan = self._plan
        step = self._local_engine.steps()
        # LaneMembers pushes the state when the site asks to join, and nothing is loaded after that.
        if self._may_be_edited and not plan.facts.is_elastic:
            self._lanes.push_state()
        self._may_be_edited = False
        local_engine.local_step()
        if not plan.facts.tunes_interval:
            self._applies_mean = local_engine.mixes_in(step - plan.facts.delay)
        if self._mixes or self._applies_mean:
            self._step_in_lanes(step)

    def _step_in_lanes(self, step: int) -> None:
        lanes = self._lanes
        facts = self._plan.facts
        self._plan.parameters.write()
        lanes.begin_outer_step(self._tokens or 0)
        mixing_step = step if self._mixes else step - facts.delay
        fragments = {lane: range(*lane.engine.fragment_in(mixing_step)) for lane in lanes.local}
        lanes.push_weights(lanes.gather([*fragments.values()]))
        self._results = lanes.run(lambda lane: self._step(lane, step, fragments[lane]))
        was_rejected = any(result.was_rejected for result in self._results)
        if was_rejected:
            self._rejections += 1
            self._local_engine.restart_optimizer()
        if was_rejected or facts.keeps_local_steps or not (self._mixes and facts.delay):
            lanes.pull_weights([result.changed for result in self._results])
        if self._mixes and facts.stays_in_flight:
            lanes.leave_in_flight()
        else:
            lanes.pull_state()

    def _step(self, lane: LocalLane, step: int, fragment: range) -> _OuterStepResult:
        engine = lane.engine
        earlier_rejections = lane.engine.rejections()
        engine.skip_steps(step - engine.steps())
        if self._tokens is not None:
            engine.set_tokens(self._tokens)
        engine.begin_step()
        for bucket in range(len(lane.plan.facts.bucket_ends)):
            engine.bucket_ready(bucket)
        engine.end_step()
        was_rejected = engine.rejections() > earlier_rejections
        changed = lane.elements if was_rejected else fragment
        lane.mark_changed(changed)
        return _OuterStepResult(
            engine.shares(), engine.norms(), engine.do_anchors_differ(), was_rejected, changed
        )

    def quiesce(self) -> None:
        self._lanes.drain()

    def visit_state(self, visit: _engine_state.Visitor) -> None:
        self._may_be_edited = True
        self._lanes.state.visit_state(visit)

    def mixes(self) -> bool:
        return self._mixes

    def shares(self) -> list[float]:
        return self._results[0].shares

    def norms(self) -> list[float]:
        return self._results[0].norms

    def do_anchors_differ(self) -> bool:
        return any(result.do_anchors_differ for result in self._results)

    def rejections(self) -> int:
        return self._rejections

    def _bytes_of_lanes(self) -> int:
        return sum(lane.bytes_sent for lane in self._lanes.local)

    def bytes_sent(self) -> int:
        return self._bytes_of_lanes() - self._earlier_bytes
