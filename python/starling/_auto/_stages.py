"""Takes a model under method="auto" from exact all-reduce to the method that its link needs.

The stage changes at the end of a step of the model's first optimizer. The replicas follow at once,
and each optimizer's training in its next step. The stages so far are part of each checkpoint.
"""

import contextlib
import dataclasses
from collections.abc import Callable, Iterator
from typing import NamedTuple

import torch

from starling._auto import _probe
from starling._auto._choice import LocalSteps, ModelSize, TimeShares
from starling._auto._connections import Connections
from starling._auto._saved_stages import SavedStages
from starling._auto._stage_choice import StageChooser, StageJob
from starling._auto._stage_report import StageReport
from starling._base import _timeline
from starling._base._errors import RunError
from starling._ddp._buckets import BucketSizes
from starling._ddp._finite_check import FiniteCheck
from starling._ddp._replicas import (
    Replicas,
    ReplicatedModel,
    StepRequest,
    UpdateReason,
    UpdateStatus,
    optimizer_of,
)
from starling._ddp._status import StepPhase
from starling._ddp._wait_meter import StepTimes, WaitMeter
from starling._method._buffers import BufferSync
from starling._method.engine._session import UNDEFINED_WEIGHTS, Session
from starling._method.engine._state_placement import StateSize, has_room_on_gpu
from starling._method.plan._options import Options
from starling._method.plan._stages import Method, Stage
from starling._model import _hooks

_LONGEST_ALL_REDUCE_SECONDS = 20.0  # On a slower link not even the first steps are exact.


class JoinRules(NamedTuple):
    """The arguments of join()."""

    throws: bool
    of_active: bool


class AgreedUpdate(NamedTuple):
    """What the processes have agreed on before an update."""

    optimizer: int  # ANY_OPTIMIZER if no process steps one
    reports: list[UpdateStatus]  # of the replicas
    times: list[StepTimes]
    have_all_finished: bool


class AutoStages:
    """One model's stages, and the all-reduce of its gradients. All processes construct it together.

    `session` has planned the recipe for all processes, and need not run. `parameters` returns those
    that may be trained.
    """

    def __init__(
        self,
        session: Session,
        parameters: Callable[[], list[torch.Tensor]],
        may_sync: Callable[[], bool],
    ) -> None:
        options = session.options
        asked = session.plan.asked
        self.recipe_facts = session.facts
        self._recipe = str(asked.method)
        self._device = session.parameters.device
        self._size_of_plan = sum(one.numel() for one in session.parameters.params)
        self._may_offload = options.offload is None
        self._adapts = asked.adapts
        self._recorded = asked.recorded_stages
        self.stages = [Stage(0, Method.EXACT)]
        self._run_steps = 0
        self._join: JoinRules | None = None
        self._failure = ""
        self.connections = Connections(self._device, session.facts.timeout)
        job = self.connections.job
        self._meter = WaitMeter(self._device)
        buffers = BufferSync(session.model, self._device)
        member = ReplicatedModel(session.model, parameters, buffers, options.broadcast_buffers)
        sizes = BucketSizes.of(asked.bucket_mb)
        keeps_order = options.find_unused_parameters
        self.replicas = Replicas(member, sizes, keeps_order, may_sync, self._meter)
        self.finite_check = FiniteCheck(job.comm, self._buffers)
        self._report = StageReport(job.size, self._recipe, prints=job.rank == 0)
        self._chooser = StageChooser(job.size, self._probe_time_shares, self._report)
        self._skips_all_reduce = self._recorded is None and self._is_link_very_slow()
        self._restore_stages(self.stages, step=0)

    def _buffers(self) -> list[BufferSync]:
        return [member.buffers for member in self.replicas.members]

    def _is_link_very_slow(self) -> bool:
        if self.connections.is_on_one_machine:
            return False
        size = sum(parameter.nbytes for parameter in self.replicas.reducer.params)
        job = self.connections.job
        return _probe.is_slower_than(_LONGEST_ALL_REDUCE_SECONDS, job, size, self._device)

    @property
    def current(self) -> Stage:
        return self.stages[-1]

    def options_for(self, options: Options, stage: Stage) -> Options:
        """Returns those of a training in that stage. It is a collective call."""
        if stage.method.is_all_reduce:
            return dataclasses.replace(options, is_exact_stage=True)
        if stage.method is Method.PROCESSES:
            return options
        return dataclasses.replace(
            options,
            group=self.connections.process_group_of_node(),
            offload=True if stage.offloads else options.offload,
            is_node_stage=True,
        )

    def saved(self) -> SavedStages:
        reducer = self.replicas.reducer
        stalls = 0 if self.replicas.is_alone else self.replicas.group.status.stalls
        return SavedStages(self.stages, reducer.order, reducer.overlaps, stalls)

    def restore(self, saved: SavedStages, step: int) -> None:
        """Takes a checkpoint's state. It is a collective call if that is past all-reduce."""
        self._restore_stages(saved.stages, step)
        if saved.order != self.replicas.reducer.order:
            self.replicas.reducer.set_order(saved.order)
        self.replicas.reducer.set_overlaps(saved.overlaps)
        if not self.replicas.is_alone:
            self.replicas.group.status.set_stalls(saved.stalls)

    def _restore_stages(self, stages: list[Stage], step: int) -> None:
        if self._recorded and stages[-1].method is not Method.PROCESSES:
            stages = [one for one in self._recorded if one.at_step <= step] or stages
        self.stages = list(stages)
        self._connect_replicas()

    def _connect_replicas(self) -> None:
        method = self.current.method
        connections = self.connections
        group = None
        if method is Method.NODES or (method.is_all_reduce and self._skips_all_reduce):
            group = connections.node()
        elif method.is_all_reduce and connections.job.size > 1:
            group = connections.job
        self.replicas.set_group(group, sends_bfloat16=method is Method.BFLOAT16)
        self._meter.restart(is_on=group is connections.job and self._may_still_choose())

    def _may_still_choose(self) -> bool:
        if self._recorded is not None:
            return False
        keeps_looking = self._adapts and not self.connections.is_on_one_machine
        return keeps_looking or not self._chooser.has_chosen

    def _begin(self, stage: Stage) -> None:
        self.stages = [*(one for one in self.stages if one.at_step < stage.at_step), stage]
        self._connect_replicas()

    def set_run_steps(self, steps: int) -> None:
        self._run_steps = steps

    def before_step(self, step: int) -> None:
        """Precedes the first optimizer's update in `step`, which may follow a jump or a resume."""
        if self._skips_all_reduce and self.current.method.is_all_reduce:
            self._report.tell_slow_link(_LONGEST_ALL_REDUCE_SECONDS)
            self._begin(Stage(step, Method.NODES, self._must_offload()))
        self._replay(step)

    def _replay(self, step: int) -> None:
        if self._recorded and self.current.method is not Method.PROCESSES:
            due = [one for one in self._recorded if one.at_step <= step]
            if due and due != self.stages:
                self._restore_stages(due, step)

    def after_step(self, update: AgreedUpdate, steps: int) -> None:
        """Follows the first optimizer's update, after which the run has made `steps`."""
        self._replay(steps)
        # A profile describes one method.
        if not self._meter.is_on or _timeline.recording is not None:
            return
        waits = self._chooser.add(update.times)
        if waits is None:
            return
        with self._failing_together():
            method = self._chooser.judge(waits, self._describe_job(), self.current.method, steps)
            if method is not self.current.method:
                self._begin(Stage(steps, method, method is Method.NODES and self._must_offload()))
        if not self._may_still_choose():
            self._meter.restart(is_on=False)

    def _describe_job(self) -> StageJob:
        reducer = self.replicas.reducer
        count = sum(parameter.numel() for parameter in reducer.params)
        message_bytes = self.recipe_facts.message_bytes * count / self._size_of_plan
        model = ModelSize(
            parameters=count,
            item_bytes=sum(parameter.nbytes for parameter in reducer.params) / count,
            message_mb=message_bytes / 1e6,
            on_gpu=self._device.type != "cpu",
        )
        return StageJob(
            node=self.connections.node_of_rank,
            is_on_one_machine=self.connections.is_on_one_machine,
            model=model,
            recipe=LocalSteps.of(self.recipe_facts),
            last_bucket_share=reducer.last_bucket_share,
            run_steps=self._run_steps,
        )

    def _probe_time_shares(self, size: float, ms: float) -> TimeShares:
        connections = self.connections
        return _probe.time_shares(connections.job, connections.node(), size, ms, self._device)

    def _must_offload(self) -> bool:
        """A job that fits its GPUs under all-reduce must not run out of memory at the change."""
        if not self._may_offload or self._device.type != "cuda":
            return False
        node_of_rank = self.connections.node_of_rank
        processes = node_of_rank.count(0)
        params = self.replicas.reducer.params
        item_size = max(4, params[0].element_size())
        size = StateSize(
            elements=-(-sum(parameter.numel() for parameter in params) // processes),
            item_size=item_size,
            is_narrow=self.recipe_facts.has_bfloat16_state and item_size == 4,
            has_lanes=processes > 1,
        )
        has_room = has_room_on_gpu(size, self._device)
        rows = self.connections.job.gather(StepPhase.BETWEEN_STEPS, [has_room])
        return not all(fits for (fits,) in rows)

    @contextlib.contextmanager
    def _failing_together(self) -> Iterator[None]:
        """An exception leaves this process out of step, so the others must hear of it at once."""
        if self._failure:
            raise RunError(f'this training under method="auto" {self._failure}')
        try:
            yield
        except BaseException as error:
            self._failure = f"has failed earlier: {str(error) or type(error).__name__}"
            self.connections.abort()
            raise

    def before_save(self, *_: object) -> None:
        """Keeps a checkpoint from holding what a failed all-reduce has left on the GPU."""
        if not self._failure:
            with self._failing_together():
                self.connections.synchronize()
        elif self.connections.has_undefined_values:
            raise RunError(UNDEFINED_WEIGHTS.format(self._failure))

    def are_equal(self, number: float) -> bool:
        """Compares it between the replicas, once all have ended their backward passes."""
        if self.replicas.is_alone:
            return True
        with self._failing_together():
            self.replicas.reducer.end_pass()
            rows = self.replicas.group.gather(StepPhase.BETWEEN_STEPS, [number])
        return all(row == rows[0] for row in rows)

    def await_backward_passes(self) -> None:
        """Precedes a collective that replicas begin after different numbers of passes."""
        self.are_equal(0)

    def agree_on_update(self, request: StepRequest | UpdateReason) -> AgreedUpdate:
        own = (
            UpdateStatus(request)
            if isinstance(request, UpdateReason)
            else UpdateStatus(UpdateReason.STEP, request.number)
        )
        reports = [own]
        times: list[StepTimes] = []
        with self._failing_together():
            if not self.replicas.is_alone:
                measured = StepTimes()
                if own.optimizer == 0:
                    self._meter.end_step()
                    measured = self._meter.take_oldest()
                reports, times = self.replicas.announce(request, measured)
            of_all = reports if self._join is None else self._reports_in_join(reports, own)
            number = optimizer_of(of_all)
        have_all_finished = all(report.intent == UpdateReason.FINISHED for report in of_all)
        return AgreedUpdate(number, reports, times, have_all_finished)

    def _reports_in_join(
        self, of_replicas: list[UpdateStatus], own: UpdateStatus
    ) -> list[UpdateStatus]:
        assert self._join is not None
        job = self.connections.job
        reports = of_replicas
        if self.replicas.is_alone or self.replicas.group is not job:
            rows = job.gather(StepPhase.AT_UPDATE, [own.intent, own.optimizer])
            reports = [UpdateStatus(*row) for row in rows]
        if self._join.throws and len({one.intent == UpdateReason.FINISHED for one in reports}) > 1:
            raise RunError("a worker has run out of batches, and throw_on_early_termination is set")
        return reports

    @contextlib.contextmanager
    def updating(
        self, update: AgreedUpdate, optimizer: torch.optim.Optimizer, scale: torch.Tensor | None
    ) -> Iterator[bool]:
        """As that of Replicas."""
        of_active = self._join is not None and self._join.of_active
        with (
            self._failing_together(),
            self.replicas.updating(update.reports, optimizer, scale, of_active) as has_gradient,
        ):
            is_scaled = any(report.has_scaler for report in update.reports)
            if has_gradient and self.current.method.is_all_reduce and not is_scaled:
                self.finite_check.screen([bucket.values for bucket in self.replicas.reducer.latest])
            yield has_gradient

    @property
    def is_in_join(self) -> bool:
        return self._join is not None

    def set_join(self, rules: JoinRules | None) -> None:
        self._join = rules

    def history(self, of_recipe: list[dict[str, object]] | None) -> list[dict[str, object]]:
        """Puts the stages before the recipe's choices, if it has begun to make any."""
        choices = [stage.as_choice() for stage in self.stages if stage.method.is_all_reduce]
        if self.current.method.is_all_reduce:
            return choices
        steps = self.recipe_facts.every_steps
        first = {"at_step": 0, "every_steps": steps, "delay": steps, "trained_steps": []}
        return choices + self.current.with_choices(of_recipe or [{**first, "recipe": self._recipe}])

    def close(self, wait: bool) -> None:
        self.replicas.set_group(None)
        self.connections.close(wait and not self._failure)
        self._failure = self._failure or "was closed"
        if self.connections.has_undefined_values:
            for member in self.replicas.members:
                _hooks.refuse_saving(member.model, UNDEFINED_WEIGHTS.format(self._failure))
