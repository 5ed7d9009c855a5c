"""The replacement for _engine.LoopWorker where the outer step runs in lanes (_lanes.py)."""

from typing import NamedTuple

import torch

from starling import _engine
from starling._method.lanes._lanes import Lanes, LocalLane, MeasureRows
from starling._method.plan import _engine_state
from starling._method.plan._loop_plan import Plan
from starling._model import _row_squares
from starling._model._parameters import local


class _OuterStepResult(NamedTuple):
    """What one lane's engine reports after an outer step."""

    shares: list[float]
    norms: list[float]
    do_anchors_differ: bool
    was_rejected: bool
    changed: range  # the elements of its x
    lr_scale: float  # These two are for the local steps that follow.
    decay_scale: float
    rejections_by_worker: list[int]
    rejections_in_a_row: list[int]
    reports: dict[int, list[float]]


_NO_RESULT = _OuterStepResult([], [], False, False, range(0), 1, 1, [], [], {})


class _Needs(NamedTuple):
    """The elements of a lane for which its step needs the weights, and the row squares."""

    weights: range
    row_squares: range


def _needs_of(lane: LocalLane, step: int, mixing_step: int) -> _Needs:
    control = lane.engine.stream_control()
    if control is None:
        return _Needs(range(*lane.engine.fragment_in(mixing_step)), range(0))
    row_squares = range(*control.rows_to_measure(step)) if step == mixing_step else range(0)
    return _Needs(range(*lane.engine.fragment_in(step)), row_squares)


class LaneEngine:
    """A StepEngine that runs local steps on the local engine, and outer steps on one per lane."""

    def __init__(
        self,
        local_engine: _engine.LoopWorker,
        lanes: Lanes,
        plan: Plan,
        optimizer: torch.optim.Optimizer | None,
    ) -> None:
        self._local_engine = local_engine
        self._optimizer = optimizer
        self._lanes = lanes
        lanes.start(local_engine)
        self._plan = plan
        self._tokens: float | None = None
        self._results = [_NO_RESULT]  # by lane
        self._mixes = False
        self._applies_mean = False
        self._rejections = 0
        self._earlier_bytes = self._bytes_of_lanes()
        self._may_be_edited = True  # whether the OuterState may be newer than the lanes'

    def set_tokens(self, tokens: float) -> None:
        self._tokens = tokens

    def set_interval(
        self, interval: int, delay: int, applies_mean: bool, trained_steps: int
    ) -> None:
        self._applies_mean = applies_mean
        self._local_engine.set_interval(interval, delay, applies_mean, trained_steps)
        for lane in self._lanes.local:
            lane.engine.set_interval(interval, delay, applies_mean, trained_steps)

    def begin_step(self) -> None:
        self._mixes = self._local_engine.mixes_in(self._local_engine.steps())

    def bucket_ready(self, bucket: int) -> None:
        plan = self._plan
        if bucket + 1 < len(plan.facts.bucket_ends):
            return
        # LaneMembers pushes the state when the site asks to join, and nothing is loaded after that.
        if self._may_be_edited and not plan.facts.is_elastic:
            self._lanes.push_state()
        self._may_be_edited = False
        self._local_engine.local_step()

    def end_step(self) -> None:
        facts = self._plan.facts
        step = self._local_engine.steps() - 1
        if not facts.tunes_interval:
            self._applies_mean = self._local_engine.mixes_in(step - facts.delay)
        if self._mixes or self._applies_mean:
            self._step_in_lanes(step)

    def _step_in_lanes(self, step: int) -> None:
        lanes = self._lanes
        facts = self._plan.facts
        self._plan.parameters.write()
        mixing_step = step if self._mixes else step - max(facts.delay, 1)
        own_needs = {lane: _needs_of(lane, step, mixing_step) for lane in lanes.local}
        needs = lanes.begin_outer_step(self._tokens or 0, [*own_needs.values()])
        for lane, need in own_needs.items():
            lane.weights.allocate(need.weights)
        lanes.push_weights([need.weights for need in needs])
        if any(need.row_squares for need in needs):
            lanes.push_row_squares(self._row_measure(), [need.row_squares for need in needs])
        self._results = lanes.run(lambda lane: self._step(lane, step, own_needs[lane].weights))
        if control := self._local_engine.stream_control():
            control.set_lr_scale(self._results[0].lr_scale)
            control.set_decay_scale(self._results[0].decay_scale)
        was_rejected = any(result.was_rejected for result in self._results)
        if was_rejected:
            self._rejections += 1
            self._local_engine.restart_optimizer()
        if was_rejected or facts.keeps_local_steps or not (self._mixes and facts.delay):
            lanes.pull_weights([result.changed for result in self._results])
        lanes.free_weights()
        # The OuterState of overlapped_diloco catches up only when somebody drains.
        if facts.keeps_local_steps or (self._mixes and facts.stays_in_flight):
            lanes.leave_in_flight()
        else:
            lanes.pull_state()

    def _row_measure(self) -> MeasureRows:
        parameters = self._plan.parameters
        if self._optimizer is not None:
            return _row_squares.RowSquares(self._optimizer, parameters).of_rows
        squares = torch.tensor(self._local_engine.row_squares(), device=parameters.device)
        counts = [_row_squares.count_rows(local(parameter)) for parameter in parameters.params]
        parts = zip(parameters.params, squares.split(counts), strict=True)
        by_parameter: dict[torch.Tensor, torch.Tensor] = dict(parts)
        return lambda wanted: [by_parameter[one][rows.start : rows.stop] for one, rows in wanted]

    def _step(self, lane: LocalLane, step: int, fragment: range) -> _OuterStepResult:
        engine = lane.engine
        earlier_rejections = lane.engine.rejections()
        engine.skip_steps(step - engine.steps())
        if self._tokens is not None:
            engine.set_tokens(self._tokens)
        engine.set_lrs([self._local_engine.lr()])
        engine.begin_step()
        for bucket in range(len(lane.plan.facts.bucket_ends)):
            engine.bucket_ready(bucket)
        engine.end_step()
        was_rejected = engine.rejections() > earlier_rejections
        changed = lane.elements if was_rejected else fragment
        lane.mark_changed(changed)
        control = engine.stream_control()
        return _OuterStepResult(
            engine.shares(),
            engine.norms(),
            engine.do_anchors_differ(),
            was_rejected,
            changed,
            control.lr_scale() if control else 1,
            control.decay_scale() if control else 1,
            engine.rejections_by_worker(),
            engine.rejections_in_a_row(),
            control.reports() if control else {},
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

    def rejections_by_worker(self) -> list[int]:
        return self._results[0].rejections_by_worker

    def rejections_in_a_row(self) -> list[int]:
        return self._results[0].rejections_in_a_row

    def reports(self) -> dict[int, list[float]]:
        return self._results[0].reports

    def _bytes_of_lanes(self) -> int:
        return sum(lane.bytes_sent for lane in self._lanes.local)

    def bytes_sent(self) -> int:
        return self._bytes_of_lanes() - self._earlier_bytes
