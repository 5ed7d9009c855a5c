"""Training in which DDP or FSDP2 averages the gradients through the hook, and no engine runs.

The script's optimizers step by themselves. This watches them, in order to count the steps, to
compare the weights now and then, and under method="auto" to choose the next regime.
"""

import contextlib
import dataclasses
import functools
import math
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, cast

import torch
import torch.distributed as dist
from torch.utils.hooks import RemovableHandle

from starling._base import _timeline, _torch_internals, _warnings
from starling._base._errors import ConfigError, RunError
from starling._base.gpu import _capture
from starling._base.gpu._pieces import on_host
from starling._checkpoints import _all_reduce_state
from starling._checkpoints._all_reduce_state import LoadedRecord
from starling._checkpoints._saved_state import KEY, StepSource
from starling._comm._communicator import Call
from starling._ddp import _equal_weights
from starling._ddp._replicas import Replicas
from starling._loop import _discovery, _obstacles
from starling._loop._active_optimizers import ActiveOptimizers
from starling._loop._by_worker import ByWorker
from starling._loop._engine_trainings import start_training
from starling._loop._kind import Block, LoopRequest, Owner
from starling._loop._record_hooks import RecordHooks
from starling._loop._regimes import Regimes
from starling._method._buffers import BufferSync
from starling._method._state_transfer import check_share
from starling._method.engine._kept_average import restore_buffers
from starling._method.plan._regimes import Method, Regime
from starling._method.plan._run_length import known_steps
from starling._model import _cuda_graphs, _hooks, _optimizer_patch, _optimizer_state
from starling._model._script_time import script_clock
from starling._model._wrapper_optimizers import inner_optimizers, parameters_of
from starling._profiling._profile import Profiler
from starling._stepping import _schedulers
from starling._stepping._mode import no_step_error

if TYPE_CHECKING:
    from torch.distributed.algorithms.join import JoinHook


def _note_gradient(profiler: Profiler, index: int, _: torch.Tensor) -> None:
    profiler.add(_timeline.GRADIENT, index)


@dataclasses.dataclass
class _Watched:
    """What is known of an optimizer."""

    record_hooks: RecordHooks
    step_hook: RemovableHandle
    has_been_called: bool = False  # if only by another optimizer's step()
    has_stepped: bool = False
    communicates: bool = False  # in its step()
    passes_at_step: int = 0


class SynchronousTraining:
    """The TrainingKind of the wrappers in `regimes`. It keeps their owners alive, as they do it."""

    def __init__(self, regimes: Regimes, owner: Owner) -> None:
        self.regimes = regimes
        self._owners = [owner]
        self.was_captured = False  # by a CUDA graph, whose replays are steps that nobody counts
        self.steps_made = 0
        self._resumed_at = 0
        self.step_source = StepSource.UNKNOWN
        self.updates = 0  # of this process, which no checkpoint changes
        self.is_in_iteration = False  # of steps()
        self.is_inside_averaged = False
        self.profiler: Profiler | None = None
        self._profile_hooks: list[RemovableHandle] = []
        self._watched: weakref.WeakKeyDictionary[torch.optim.Optimizer, _Watched]
        self._watched = weakref.WeakKeyDictionary()
        self._active = ActiveOptimizers()
        self._stepping: torch.optim.Optimizer | None = None  # the outermost one
        self._earlier_passes = 0  # those of the steps that are made
        self._before_step = 0, 0  # the passes and the script's collectives
        self._obstacle = ""
        self._loaded: LoadedRecord | None = None
        self._is_settled = False
        self._steps_since_load = 0
        self._next_check = 1
        self._earlier_bytes = 0
        self._is_average = False
        self._has_loop = False  # over steps()
        self._set_pass_callbacks()

    @property
    def step(self) -> int:
        is_uncounted = self.was_captured or not (self.updates or self._has_loop)
        if self.regimes.base.plan.is_plain_ddp and is_uncounted:
            if self.was_captured or self.step_source is StepSource.UNKNOWN:
                # Such checkpoints have no record, but most optimizers count their updates.
                counts = [_optimizer_state.update_count(one.state) for one in self._watched]
                return max([self.steps_made, *counts]) if counts else self.passes
        return self.steps_made

    @property
    def counters(self) -> list["SynchronousTraining"]:
        return [self]

    @property
    def bytes_sent(self) -> int:
        return self._earlier_bytes + sum(hook.bytes_sent for hook in self.regimes.hooks)

    def take(self, owner: Owner, optimizer: torch.optim.Optimizer) -> None:
        if optimizer in owner.optimizers:
            return
        owners: list[Owner] = _discovery.owners_of(optimizer)
        if len({(type(one.current), one.base.facts.method) for one in owners}) > 1:
            raise ConfigError(_discovery.DIFFERENT_METHODS)
        common = cast(SynchronousTraining, owners[0].current)
        for one in owners:
            one.optimizers.add(optimizer)
            if one.current is not common:
                common._share(cast(SynchronousTraining, one.current))
        common._watch(optimizer)
        _discovery.warn_of_unwrapped_parameters(optimizer)

    def _share(self, other: "SynchronousTraining") -> None:
        """Takes over the wrappers of `other`, whose models one optimizer trains with these."""
        optimizers = [*other._watched]
        other._release()
        self.regimes.share(other.regimes)
        self._owners += other._owners
        for owner in other._owners:
            owner.share(self, self.regimes)
        self._obstacle = self._obstacle or other._obstacle
        self._set_pass_callbacks()
        for optimizer in optimizers:
            self._watch(optimizer)

    def _set_pass_callbacks(self) -> None:
        for replicas, _ in self.regimes.wrappers:
            replicas.call_before_passes(None if self._is_settled else _hooks.weakly(self._agree))

    def stay_synchronous(self, obstacle: str) -> bool:
        self._obstacle = obstacle
        return True

    # Checkpoints.

    def _watch(self, optimizer: torch.optim.Optimizer) -> None:
        if optimizer not in self._watched and _torch_internals.takes_hooks(optimizer):
            self.regimes.note_optimizer(optimizer, self.steps_made)
            step_hook = optimizer.register_step_post_hook(self._after_step)
            self._watched[optimizer] = _Watched(
                RecordHooks(optimizer, self, self.regimes), step_hook
            )
            _optimizer_patch.set_step_listener(optimizer, self.before_unpatched_step)

    def state_dict(self, inner: torch.optim.Optimizer | None) -> dict[str, Any]:
        return cast(torch.optim.Optimizer, inner).state_dict()

    def load_state_dict(self, inner: torch.optim.Optimizer | None, state: dict[str, Any]) -> None:
        cast(torch.optim.Optimizer, inner).load_state_dict(state)

    @property
    def _record_hooks(self) -> list[RecordHooks]:
        return [watched.record_hooks for watched in self._watched.values()]

    def after_load(self, loaded: LoadedRecord) -> None:
        """Takes at once what the script can see. The processes may load one after the other."""
        self._loaded = loaded
        self._earlier_bytes += loaded.bytes_sent - self.bytes_sent
        self._resume_at(loaded.steps, loaded.step_source)
        self._is_settled = False
        self._set_pass_callbacks()

    def _resume_at(self, steps: int, source: StepSource) -> None:
        self.steps_made = steps
        self.regimes.begin_step(steps)
        self._resumed_at = steps
        self.step_source = source
        self._steps_since_load = 0
        self._next_check = 1
        self._is_average = False

    @property
    def may_change_start(self) -> bool:
        return self.steps_made == self._resumed_at

    def start_at(self, steps: int) -> None:
        self._resume_at(steps, StepSource.RECORD)
        self.regimes.replay(steps)

    def note_new_run(self) -> None:
        self.step_source = StepSource.NEW_RUN

    @property
    def saved_regimes(self) -> list[Regime]:
        return self._loaded.regimes if self._loaded else self.regimes.entries

    def _agree(self) -> None:
        """Compares the processes' steps, and takes the loaded regime if it suits this job."""
        if self._is_settled:
            return
        regimes = self.regimes
        base = regimes.base
        entries = self.saved_regimes
        with base.abort_on_error():
            regime = list(Method).index(entries[-1].method), entries[-1].bits
            rows = regimes.comm.checked_barrier(Call.FIRST_STEP, self.steps_made, *regime)
            for worker, row in enumerate(rows):
                if row != rows[0]:
                    raise RunError(
                        f"worker {worker} starts at step {row[0]} and worker 0 at step "
                        f"{rows[0][0]}; all workers load a state of the same step and run"
                    )
            is_between_nodes = entries[-1].method not in (Method.EXACT, Method.PROCESSES)
            is_between_nodes &= entries[-1].method.is_all_reduce or not base.parameters.sharded
            if is_between_nodes and regimes.is_on_one_machine and not regimes.is_replayed:
                self._return_to_all_reduce()
                entries = [Regime(self.steps_made, Method.EXACT)]
            regimes.restore(entries, self.steps_made)
        if regimes.current.method.is_all_reduce:
            for hooks in self._record_hooks:
                hooks.forget_load()
        self._loaded = None
        self._is_settled = True
        self._set_pass_callbacks()

    def _return_to_all_reduce(self) -> None:
        if not any(hooks.has_local_steps_loaded for hooks in self._record_hooks):
            return
        base = self.regimes.base
        self.forget_average()
        for optimizer in self._in_common_order():
            _equal_weights.broadcast_state(optimizer, 0, base.parameters.device, None)
        if base.mesh.is_first:
            _warnings.warn(
                "the checkpoint is of local steps between nodes. On one machine the run goes on "
                "with exact all-reduce, from the mean weights and the first process's moments"
            )

    # The change to local steps.

    @property
    def is_steady(self) -> bool:
        """Whether the next step needs nothing but DDP."""
        return self._is_settled and self.regimes.stays

    def needs_settling(self, is_training: bool) -> bool:
        return not self.is_steady and (is_training or self._loaded is not None)

    def settle(self, may_communicate: bool) -> None:
        if self._is_change_due(may_communicate):
            self._change_to_local_steps()

    def _is_change_due(self, may_communicate: bool) -> bool:
        regimes = self.regimes
        if self._stepping is not None:  # The forward pass is that of a closure.
            return False
        if not self._is_settled and (
            may_communicate or self._loaded or regimes.may_skip_all_reduce
        ):
            self._agree()
        if regimes.may_skip_all_reduce:
            regimes.skip_all_reduce(self.steps_made, self._find_obstacle)
        return not (regimes.current.method.is_all_reduce or self.is_in_join)

    def _in_common_order(self) -> list[torch.optim.Optimizer]:
        return self._active.in_common_order(_discovery.current(self._watched), self._parameters())

    def _find_obstacle(self) -> str:
        """Returns why local steps would not suit the script in some process, if they would not."""
        base = self.regimes.base

        def find() -> str:
            return self._obstacle or _obstacles.find(
                base, self._owners[0].options, self._models(), self._in_common_order()
            )

        return max(base.mesh.gather(find))

    def _change_to_local_steps(self) -> None:
        """Resumes the recipe from each optimizer's record, as from a checkpoint of this step."""
        own_weights = {}
        if any(hooks.have_weights_changed() for hooks in self._record_hooks):
            state = self.regimes.base.model.state_dict().items()
            own_weights = {name: value.to("cpu", copy=True) for name, value in state}
        optimizers = [*self._watched]
        records = self._hand_over()
        self.regimes.connect_workers()
        for owner in self._owners:
            owner.change_to_engine(self.regimes.options_of_recipe(owner.options))
        for optimizer in optimizers:
            for owner in _discovery.owners_of(optimizer):
                owner.current.take(owner, optimizer)
        for optimizer, record in records.items():
            start_training(optimizer, loaded=record)
        if own_weights:
            self.regimes.base.model.load_state_dict(own_weights)

    def _hand_over(self) -> dict[torch.optim.Optimizer, dict[str, Any]]:
        """Ends this training, and returns the record from which each optimizer's is to resume."""
        loaded: dict[torch.optim.Optimizer, Any] = {
            inner: watched.record_hooks.loaded_state
            for optimizer, watched in self._watched.items()
            for inner in inner_optimizers(optimizer) or [optimizer]
            if watched.record_hooks.has_local_steps_loaded
        }
        if not loaded:
            for replicas, _ in self.regimes.wrappers:
                replicas.share_buffers()
        records: dict[torch.optim.Optimizer, dict[str, Any]] = {}
        for optimizer in self._in_common_order():
            bytes_sent = 0 if records else self.bytes_sent
            own = _all_reduce_state.record_of(
                optimizer.state, self.steps_made, self.regimes.entries, bytes_sent
            )
            records[optimizer] = loaded.get(optimizer, {"param_groups": [{KEY: own}]})
        self._release()
        return records

    def _release(self) -> None:
        for optimizer, watched in self._watched.items():
            _optimizer_patch.set_step_listener(optimizer, None)
            watched.step_hook.remove()
            watched.record_hooks.release()
        self._watched.clear()
        if self.profiler is not None:
            self.profiler.cancel("all-reduce has ended before all steps were recorded")
            self.set_profiler(None)

    def remove(self, owner: Owner) -> None:
        if len(self._owners) > 1:
            self._owners.remove(owner)
            self.regimes.remove(cast(Replicas, owner.replicas))
        else:
            for optimizer, watched in self._watched.items():
                if watched.has_stepped:
                    _discovery.set_retired(optimizer, True)
            self._release()
            self.regimes.close()

    def set_profiler(self, profiler: Profiler | None) -> None:
        self.profiler = profiler
        while self._profile_hooks:
            self._profile_hooks.pop().remove()
        if profiler is not None:
            for index, parameter in enumerate(self.regimes.base.parameters.params):
                note = functools.partial(_note_gradient, profiler, index)
                self._profile_hooks.append(_hooks.after_gradient(parameter, note))

    # Steps.

    def _models(self) -> list[torch.nn.Module]:
        return [replicas.module for replicas, _ in self.regimes.wrappers]

    def _parameters(self) -> list[torch.Tensor]:
        return [
            one for replicas, _ in self.regimes.wrappers for one in replicas.shared_parameters()
        ]

    @property
    def passes(self) -> int:
        return sum(hook.passes for hook in self.regimes.hooks)

    def _counts_steps(self, optimizer: torch.optim.Optimizer) -> bool:
        references = self._active.references
        return not references or references[0]() in (optimizer, None)

    def before_forward(self, syncs: bool) -> None:
        if self.profiler is not None:
            self.profiler.add(_timeline.FORWARD)

    def step_optimizer(
        self,
        inner: torch.optim.Optimizer | None,
        closure: Callable[[], Any] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> Any:
        assert inner is not None
        self.regimes.base.check_usable()
        if found_inf is not None and found_inf:  # All processes see the same overflow.
            self._count_step()
            return None
        if scale is not None:
            for parameter in parameters_of(inner):
                if parameter.grad is not None:
                    parameter.grad.div_(scale.to(parameter.device))
        return inner.step() if closure is None else inner.step(closure)

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        watched = self._watched.get(optimizer)
        if watched is None or self._only_allocates(optimizer):
            return
        watched.has_been_called = True
        if self._stepping not in (None, optimizer):
            return
        if self.is_inside_averaged:
            raise RunError("step() was called inside averaged(), where the model is the average")
        base = self.regimes.base
        if base.has_ended or base.comm.has_aborted:
            base.check_usable()
        if self._is_capturing:
            if base.mesh.workers > 1 and not base.plan.is_plain_ddp:
                _cuda_graphs.refuse_captured_step()
            self.was_captured = True
        elif not self.updates:
            self._resumed_at = self.steps_made = self.step
        base.comm.progress.record_thread()
        # A further optimizer finishes the step after which the change was chosen.
        if not self.is_steady and self._counts_steps(optimizer):
            self._stepping = None
            if self._is_change_due(may_communicate=not self.was_captured):
                self._change_to_local_steps()  # The optimizer's new patch receives this step.
                return
        if not self._has_new_mean(optimizer):
            self._check_passes_have_ended()
        self._stepping = optimizer
        if self.regimes.is_measuring:
            self._before_step = self.passes, _torch_internals.collectives()
            if watched.communicates:
                self.regimes.time_exchange_of_optimizer(has_begun=True)
        if self.profiler is not None:
            self.profiler.add(_timeline.BEGIN, _timeline.OPTIMIZER)

    @property
    def _is_capturing(self) -> bool:
        base = self.regimes.base
        return base.plan.on_gpu and _capture.is_capturing(base.parameters.device)

    def _only_allocates(self, optimizer: torch.optim.Optimizer) -> bool:
        return not optimizer.state and _optimizer_state.only_allocates(optimizer, self.passes > 0)

    def _has_new_mean(self, optimizer: torch.optim.Optimizer) -> bool:
        is_in_pass = any(hook.is_in_pass for hook in self.regimes.hooks)
        return self._watched[optimizer].passes_at_step != self.passes and not is_in_pass

    def _check_passes_have_ended(self) -> None:
        with self.regimes.base.abort_on_error():
            for replicas, _ in self.regimes.wrappers:
                replicas.check_pass_has_ended()

    @_hooks.not_compiled
    def _after_step(self, optimizer: torch.optim.Optimizer, *_: object) -> None:
        if optimizer is not self._stepping:
            return
        self._stepping = None
        if self.profiler is not None:
            self.profiler.add(_timeline.END, _timeline.OPTIMIZER)
        was_averaged = self._has_new_mean(optimizer)
        watched = self._watched[optimizer]
        if watched.communicates:
            self.regimes.time_exchange_of_optimizer(has_begun=False)
        if weakref.ref(optimizer) not in self._active.references:
            if watched.has_stepped:
                self._obstacle = "several optimizers take turns on the same parameters"
            else:
                self._active.add(optimizer)
        if not watched.has_stepped:
            _discovery.set_retired(optimizer, False)
        watched.has_stepped = True
        watched.passes_at_step = self.passes
        passes, collectives = self._before_step
        # A closure's forward pass may communicate too.
        if self.regimes.is_measuring and passes == self.passes:
            if collectives != _torch_internals.collectives():
                watched.communicates = True
                self._obstacle = f"{type(optimizer).__name__} communicates in its step"
        if not was_averaged and self.regimes.runs_hooks:
            self._check_passes_have_ended()
            self._check_weights(were_averaged=False)
        if self._counts_steps(optimizer):
            self._count_step()

    def start_counting(self) -> None:
        if not self._watched and self.regimes.base.plan.asked.is_auto:
            raise ConfigError(_discovery.NO_OPTIMIZER)

    def begin_loop(self, owner: Owner, total: int) -> None:
        """A new optimizer for the same parameters begins a new run of steps()."""
        self.start_counting()
        self._has_loop = True
        self.regimes.set_run_steps(known_steps(total))
        unused = [one for one, watched in self._watched.items() if not watched.has_been_called]
        if self.step_source is not StepSource.RECORD or self._steps_since_load:
            if self._active.has_successor(unused):
                self._active = ActiveOptimizers()
                self._resume_at(0, StepSource.UNKNOWN)

    def steps(self, owner: Owner, request: LoopRequest) -> Iterator[int]:
        return self._steps(owner, request._replace(share=check_share(request.share, is_sent=False)))

    def _steps(self, owner: Owner, request: LoopRequest) -> Iterator[int]:
        while owner.current is self and self.steps_made < request.total:
            if owner.is_open:
                self.settle(may_communicate=True)
            if owner.current is not self:
                break
            step = self.steps_made
            passes = self.passes
            self.is_in_iteration = True
            try:
                yield step
            finally:
                self.is_in_iteration = False
            if owner.current is self and self.steps_made == step:
                if self.passes == passes and not self.was_captured:
                    raise no_step_error(step)
                self._count_step()  # GradScaler has skipped the update, or a graph has made it.
        if owner.current is not self:
            yield from owner.current.steps(owner, request)
        elif 0 < self.steps_made == request.total and not self.is_in_join:
            self.end_with_average()

    def _count_step(self) -> None:
        self.steps_made += 1
        self.updates += 1
        are_all_in_step = self._are_all_in_step
        self._earlier_passes = self.passes
        self._steps_since_load += 1
        self._is_average = False
        for owner in self._owners:
            owner.clock.end_step(self.steps_made)
        regimes = self.regimes
        regimes.begin_step(self.steps_made)
        if self._steps_since_load >= self._next_check:
            self._next_check = _equal_weights.next_check(self._steps_since_load)
            if are_all_in_step:
                self._check_weights()
        if not are_all_in_step:
            return
        if regimes.is_replayed:
            regimes.replay(self.steps_made)
        if self.profiler is not None:  # A profile describes one method.
            base = regimes.base
            if not self.profiler.end_step(base, self.steps_made, base.comm.checked_barrier):
                self.set_profiler(None)
        elif regimes.is_measuring:
            with regimes.base.abort_on_error(), script_clock.stopped():
                regimes.measure(self.steps_made, self._find_obstacle)

    def _check_weights(self, were_averaged: bool = True, reads_all: bool = False) -> None:
        if not self._are_all_active or self._is_capturing or self.regimes.replica_count == 1:
            return
        self._agree()
        for wrapper in self.regimes.wrappers:
            with wrapper.base.abort_on_error(), script_clock.stopped():
                parameters = wrapper.replicas.shared_parameters()
                _equal_weights.check(wrapper.comm, parameters, were_averaged, reads_all)

    def skip_step(self) -> None:
        self._agree()
        base = self.regimes.base
        if self._are_all_in_step:
            with base.abort_on_error():
                self.regimes.comm.checked_barrier(Call.SKIP)
        for parameter in self._parameters():
            parameter.grad = None
        self._count_step()

    # Averages.

    def forget_average(self) -> None:
        """Takes the mean at once, because average() would only compare the weights."""
        self.regimes.base.model_sync().mean([parameter.data for parameter in self._parameters()])

    def end_with_average(self) -> None:
        if not self._is_average:
            self._check_weights(reads_all=True)

    def _equalize_buffers(self, keeps_own: bool) -> list[dict[str, torch.Tensor]]:
        """With `keeps_own`, returns copies of each model's buffers from before their average."""
        self.regimes.base.check_usable()
        for replicas, _ in self.regimes.wrappers:
            replicas.share_buffers()
        self._check_weights(reads_all=True)
        wrappers = self.regimes.wrappers if keeps_own else []
        own = [on_host(base.parameters.buffers(), copy=True) for _, base in wrappers]
        for wrapper in self.regimes.wrappers:
            base = wrapper.base
            if base.parameters.sharded or not base.options.broadcast_buffers:
                with base.abort_on_error():
                    BufferSync(base.model, base.parameters.device).average(wrapper.comm)
        return own

    def average(self, exact: bool) -> None:
        if not (self._is_average or self.is_inside_averaged):
            self._equalize_buffers(keeps_own=False)
        self._is_average = True

    @contextlib.contextmanager
    def averaged(self, of_training: Callable[[Any], Block]) -> Iterator[None]:
        was_inside = self.is_inside_averaged
        own = [] if self._is_average or was_inside else self._equalize_buffers(keeps_own=True)
        self.is_inside_averaged = True
        try:
            yield
        finally:
            self.is_inside_averaged = was_inside
            if not self._is_average:
                for (_, base), copies in zip(self.regimes.wrappers, own, strict=False):
                    restore_buffers(base.parameters, copies)

    # Measurements.

    def distance_to_average(self) -> float:
        return 0

    def by_worker(self) -> ByWorker:
        if not self.updates:
            return ByWorker({}, {}, {})
        norms = [replicas.mean_gradient_norm() for replicas, _ in self.regimes.wrappers]
        norm = None if None in norms else math.hypot(*filter(None, norms))
        return ByWorker.of_all_reduce(self.regimes.base.facts.workers, norm)

    def gradient_group(self) -> "dist.ProcessGroup | None":
        return dist.group.WORLD

    # Uneven inputs.

    @property
    def is_in_join(self) -> bool:
        return any(replicas.is_in_join for replicas, _ in self.regimes.wrappers)

    @property
    def _are_all_active(self) -> bool:
        if self.is_in_join and not self.regimes.runs_hooks:  # Nobody counts them.
            return False
        return all(replicas.are_all_active for replicas, _ in self.regimes.wrappers)

    @property
    def _are_all_in_step(self) -> bool:
        """Inside join(), only a step's backward pass can show that no process has finished."""
        has_pass = self.passes > self._earlier_passes
        return self._are_all_active and (has_pass or not self.is_in_join)

    def join(self, owner: Owner, throws: bool, of_active: bool) -> Block:
        return cast(Replicas, owner.replicas).join(throws, of_active, self._after_join)

    def join_hook(self, owner: Owner, of_active: bool) -> "JoinHook":
        self.start_counting()
        return cast(Replicas, owner.replicas).join_hook(of_active, self._after_join)

    def _after_join(self) -> None:
        """Gives the processes that have finished early the others' step, moments and schedule."""
        base = self.regimes.base
        comm = self.regimes.comm
        rows = comm.checked_barrier(Call.JOIN, self.steps_made, self._steps_since_load)
        if any(row != rows[0] for row in rows):
            self.steps_made, self._steps_since_load = max(rows)
            self._next_check = self._steps_since_load + 1
            source = comm.ranks[rows.index(max(rows))]
            group = base.options.process_group
            for optimizer in self._in_common_order():
                _equal_weights.broadcast_state(optimizer, source, base.parameters.device, group)
                _schedulers.broadcast(optimizer.param_groups, source, base.mesh)
        self._earlier_passes = self.passes
        self.regimes.after_join(self.steps_made)
