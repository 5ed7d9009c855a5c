"""Decides how the processes of a worker divide its exchange, so that it sends one model.

There are three ways.
* Each process exchanges what it holds. That suits one process, and shards that are the run's lanes.
* Replicas run the same engine, and split each message (python/loop/splitting_communicator.h).
* The outer step runs in lanes, which need not match the processes (_lanes.py). That serves sites,
  which may differ, and exchanges that outlast their step.
"""

from typing import NamedTuple

import torch

from starling import _engine
from starling._base._errors import ConfigError
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._comm._terms import Agreement, Term
from starling._comm._worker_mesh import WorkerMesh
from starling._method._shard_layout import ShardLayout, rows_of
from starling._method.plan._facts import Facts
from starling._method.plan._loop_plan import Plan, digest
from starling._method.plan._options import Options
from starling._model._parameters import is_channels_last, local

WHOLE = 0  # as a number of lanes: each process sends all that it holds


class LanePlan(NamedTuple):
    """The plan of one lane: its slice of the model, and the process that exchanges it."""

    number: int
    owner: int  # a rank within the worker
    engine_plan: _engine.LoopPlan
    facts: Facts
    params: list[torch.Tensor]  # the parameters of which the lane has rows


class SiteTerms(NamedTuple):
    """A lane's terms of agreement, in the form in which sites exchange them."""

    values: dict[str, str]
    digest_without_lanes: str  # A site can switch to the lanes of one with the same digest.


class ExchangeLayout:
    """How a worker's processes divide its exchange: by shard, by message or into lanes.

    Constructing it checks `lanes=` and sends nothing. `count` overrides that option.
    """

    def __init__(
        self, mesh: WorkerMesh, options: Options, plan: Plan, count: int | None = None
    ) -> None:
        self._options = options
        self._plan = plan
        facts = plan.facts
        shard_layout = ShardLayout(mesh, plan.parameters, options.replicas)
        self.shard_layout = shard_layout
        self._why_no_resharding = self._find_resharding_obstacle()
        self.lanes: list[LanePlan] = []  # of all processes, if the outer step runs in lanes
        self.replicas: IntraWorkerGroup | None = None  # if those split each message
        if count is None:
            count = self._requested_count()
        self.count = shard_layout.processes if count is None else count
        if self.count == WHOLE or facts.workers == 1:
            return
        if not self._why_no_resharding and (facts.is_elastic or facts.stays_in_flight):
            try:
                self._plan_lanes()
            except ConfigError:
                if count is not None:
                    raise
                self.count = 1  # The model is too small, or the compressor needs other shapes.
                self._plan_lanes()
        elif shard_layout.replicas is not None and facts.takes_shards:
            if not (facts.in_python or facts.stays_in_flight):
                self.replicas = IntraWorkerGroup.from_script_group(
                    shard_layout.replicas, plan.parameters.device
                )

    def _find_resharding_obstacle(self) -> str:
        """Names what keeps the outer step from running in lanes, if anything."""
        facts = self._plan.facts
        options = self._options
        shard_layout = self.shard_layout
        transfers_optimizer = facts.is_elastic and not facts.takes_tokens
        obstacles = {
            f'algorithm "{facts.algorithm}" as configured': not facts.has_outer_step,
            "a model that is neither whole nor sharded by plain FSDP2": not shard_layout.is_regular,
            "train.grad_clip_norm": facts.clip_norm > 0,
            "in_backward": options.in_backward,
            "a compressor in Python": "compressor" in facts.python_parts,
            "eager updates on shards or without a torch optimizer": transfers_optimizer
            and (self._plan.parameters.sharded or not self._plan.has_inner),
        }
        return next((obstacle for obstacle, applies in obstacles.items() if applies), "")

    def _requested_count(self) -> int | None:
        lanes = self._options.lanes
        processes = self.shard_layout.processes
        if lanes is None:
            return None
        if lanes == "whole":
            return WHOLE
        if type(lanes) is not int or lanes < 1:
            raise ConfigError(f'lanes is a positive number or "whole", not {lanes!r}')
        if lanes != processes and not self.can_reshard:
            why = f"with {self._why_no_resharding}" if self._options.site else "without site="
            raise ConfigError(f"{why}, lanes is the worker's number of processes, {processes}")
        return lanes

    @property
    def can_reshard(self) -> bool:
        return self._options.site is not None and not self._why_no_resharding

    def _plan_lanes(self) -> None:
        shard_layout = self.shard_layout
        plan = self._plan
        lanes_match_shards = shard_layout.shards == shard_layout.processes == self.count
        if lanes_match_shards and (
            self.count > 1 or not (plan.parameters.sharded and self.can_reshard)
        ):
            return
        lanes = [self._plan_lane(number) for number in range(self.count)]
        if not lanes_match_shards or lanes[0].facts.bucket_ends != plan.facts.bucket_ends:
            self.lanes = lanes

    def _plan_lane(self, number: int) -> LanePlan:
        tensors = []
        params: list[torch.Tensor] = []
        for parameter, (name, _) in self._plan.parameters.of_worker.items():
            if rows := rows_of(parameter, number, self.count):
                row_shape = [*parameter.shape[1:]]
                if is_channels_last(local(parameter)):
                    row_shape = row_shape[1:] + row_shape[:1]
                shape = (len(rows), *row_shape) if parameter.dim() else ()
                tensors.append((name, shape, 0))
                params.append(parameter)
        if not tensors:
            raise ConfigError(f"no trained tensor has rows enough for {self.count} lanes")
        plan = self._plan.of_lane(tensors, params, is_shard=self.count > 1)
        owner = number * self.shard_layout.processes // self.count
        return LanePlan(number, owner, plan, Facts.of(plan), params)

    def count_for(self, saved: int) -> tuple[int, bool]:
        """Returns the number of lanes for a resume, and whether they split the model as saved."""
        if saved == WHOLE and self.shard_layout.replicas is None:
            saved = self.shard_layout.processes
        is_possible = saved in (WHOLE, self.shard_layout.processes) or self.can_reshard
        keeps_saved = self._options.lanes is None and is_possible
        count = saved if keeps_saved else self.count

        def parts(lanes: int) -> int:
            return lanes if lanes and not self._why_no_resharding else self.shard_layout.shards

        return count, parts(count) == parts(saved)

    def site_terms(self, agreement: Agreement, facts: Facts) -> SiteTerms:
        """Returns what a lane with these facts must agree on with that of other sites."""
        values = {term.value: value for term, value in agreement.items()}
        values[Term.BUCKETS.value] = None  # They depend on the number of lanes.
        why = self._why_no_resharding or 'lanes="whole"'
        key = f"the number of processes or their sharding, which must be equal with {why}"
        sharding = {key: digest(self.shard_layout.signature)}
        fixed_sharding = sharding if self._why_no_resharding else ""
        digest_without_lanes = digest([sorted(values.items()), fixed_sharding])
        if self._why_no_resharding or self.count == WHOLE:
            values |= sharding
        values[Term.BUCKETS.value] = digest(list(facts.bucket_ends))
        return SiteTerms({key: str(value) for key, value in values.items()}, digest_without_lanes)
