"""The training of method="auto" while that is all-reduce, in which no engine runs.

DDP averages the gradients, and the script's optimizers step by themselves. This watches them, in
order to count the steps, to compare the weights now and then, and to choose the next stage.
"""

import contextlib
import dataclasses
import functools
import math
import weakref
from collections.abc import Iterator
from typing import Any

import torch
from torch.utils.hooks import RemovableHandle

from starling._base import _timeline, _torch_internals, _warnings
from starling._base._errors import RunError
from starling._checkpoints import _all_reduce_state
from starling._checkpoints._all_reduce_state import LoadedRecord
from starling._checkpoints._saved_state import KEY, StepSource
from starling._comm._communicator import Call
from starling._ddp import _equal_weights
from starling._ddp._replicas import Replicas
from starling._loop import _discovery, _obstacles
from starling._loop._active_optimizers import ActiveOptimizers
from starling._loop._record_hooks import RecordHooks
from starling._loop._stages import Stages
from starling._method._buffers import BufferSync
from starling._method._step_clock import StepClock
from starling._method.plan._options import Options
from starling._method.plan._stages import Method, Stage
from starling._model import _cuda_graphs, _hooks, _optimizer_patch, _optimizer_state
from starling._model._script_time import script_clock
from starling._model._wrapper_optimizers import inner_optimizers
from starling._profiling._profile import Profiler
from starling._stepping import _schedulers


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
    """Watches the optimizers of the wrappers in `stages`. It keeps `owners` alive, as they do."""

    def __init__(self, stages: Stages, options: Options, owner: object, clock: StepClock) -> None:
        self.stages = stages
        self.owners = [owner]
        self._clocks = [clock]
        self.steps_made = 0
        self._resumed_at = 0
        self.step_source = StepSource.UNKNOWN
        self.updates = 0  # of this process, which no checkpoint changes
        self.is_in_iteration = False  # of steps()
        self.is_inside_averaged = False
        self.profiler: Profiler | None = None
        self._profile_hooks: list[RemovableHandle] = []
        self._options = options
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
        self._set_pass_callbacks()

    @property
    def optimizers(self) -> list[torch.optim.Optimizer]:
        return list(self._watched)

    @property
    def bytes_sent(self) -> int:
        return self._earlier_bytes + sum(hook.bytes_sent for hook in self.stages.hooks)

    def share(self, other: "SynchronousTraining") -> None:
        """Takes over the wrappers of `other`, whose models one optimizer trains with these."""
        optimizers = other.optimizers
        other.release()
        self.stages.share(other.stages)
        self.owners += other.owners
        self._clocks += other._clocks
        self._obstacle = self._obstacle or other._obstacle
        self._set_pass_callbacks()
        for optimizer in optimizers:
            self.watch(optimizer)

    def _set_pass_callbacks(self) -> None:
        for replicas, _ in self.stages.wrappers:
            replicas.call_before_passes(None if self._is_settled else _hooks.weakly(self.settle))

    def rule_out_local_steps(self, obstacle: str) -> None:
        self._obstacle = obstacle

    # Checkpoints.

    def watch(self, optimizer: torch.optim.Optimizer) -> None:
        if optimizer not in self._watched and _torch_internals.takes_hooks(optimizer):
            self.stages.note_optimizer(optimizer, self.steps_made)
            step_hook = optimizer.register_step_post_hook(self._after_step)
            self._watched[optimizer] = _Watched(
                RecordHooks(optimizer, self, self.stages), step_hook
            )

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
        self.stages.begin_step(steps)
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
        self.stages.replay(steps)

    def note_new_run(self) -> None:
        self.step_source = StepSource.NEW_RUN

    @property
    def saved_stages(self) -> list[Stage]:
        return self._loaded.stages if self._loaded else self.stages.entries

    def settle(self) -> None:
        """Compares the processes' steps, and takes the loaded stage if it suits this job."""
        if self._is_settled:
            return
        stages = self.stages
        base = stages.base
        entries = self.saved_stages
        with base.abort_on_error():
            stage = list(Method).index(entries[-1].method), entries[-1].bits
            rows = base.comm.checked_barrier(Call.FIRST_STEP, self.steps_made, *stage)
            for worker, row in enumerate(rows):
                if row != rows[0]:
                    raise RunError(
                        f"worker {worker} starts at step {row[0]} and worker 0 at step "
                        f"{rows[0][0]}; all workers load a state of the same step and run"
                    )
            is_between_nodes = entries[-1].method not in (Method.EXACT, Method.PROCESSES)
            if is_between_nodes and stages.is_on_one_machine and not stages.is_replayed:
                self._return_to_all_reduce()
                entries = [Stage(self.steps_made, Method.EXACT)]
            stages.restore(entries, self.steps_made)
        if stages.current.method.is_all_reduce:
            for hooks in self._record_hooks:
                hooks.forget_load()
        self._loaded = None
        self._is_settled = True
        self._set_pass_callbacks()

    def _return_to_all_reduce(self) -> None:
        if not any(hooks.has_local_steps_loaded for hooks in self._record_hooks):
            return
        base = self.stages.base
        self.average_weights()
        for optimizer in self._in_common_order():
            _equal_weights.broadcast_state(optimizer, 0, base.parameters.device)
        if base.mesh.is_first:
            _warnings.warn(
                "the checkpoint is of local steps between nodes. On one machine the run goes on "
                "with exact all-reduce, from the mean weights and the first process's moments"
            )

    # The change to local steps.

    @property
    def is_steady(self) -> bool:
        """Whether the next step needs nothing but DDP."""
        return self._is_settled and self.stages.stays

    @property
    def has_load(self) -> bool:
        return self._loaded is not None

    def is_change_due(self, may_communicate: bool) -> bool:
        """Returns whether to switch to local steps.

        After a load, or with `may_communicate`, it may run a barrier, so all ranks must call it.
        """
        stages = self.stages
        if self._stepping is not None:  # The forward pass is that of a closure.
            return False
        if not self._is_settled and (may_communicate or self._loaded or stages.may_skip_all_reduce):
            self.settle()
        if stages.may_skip_all_reduce:
            stages.skip_all_reduce(self.steps_made, self._find_obstacle)
        return not (stages.current.method.is_all_reduce or self.is_in_join)

    def _in_common_order(self) -> list[torch.optim.Optimizer]:
        return self._active.in_common_order(_discovery.current(self._watched), self._parameters())

    def _find_obstacle(self) -> str:
        """Returns why local steps would not suit the script in some process, if they would not."""
        base = self.stages.base

        def find() -> str:
            return self._obstacle or _obstacles.find(
                base, self._options, self._models(), self._in_common_order()
            )

        return max(base.mesh.gather(find))

    def hand_over(self) -> dict[torch.optim.Optimizer, dict[str, Any]]:
        """Ends this training, and returns the record from which each optimizer's is to resume."""
        loaded: dict[torch.optim.Optimizer, Any] = {
            inner: watched.record_hooks.loaded_state
            for optimizer, watched in self._watched.items()
            for inner in inner_optimizers(optimizer) or [optimizer]
            if watched.record_hooks.has_local_steps_loaded
        }
        if not loaded:
            for replicas, _ in self.stages.wrappers:
                replicas.share_buffers()
        records: dict[torch.optim.Optimizer, dict[str, Any]] = {}
        for optimizer in self._in_common_order():
            bytes_sent = 0 if records else self.bytes_sent
            own = _all_reduce_state.record_of(
                optimizer.state, self.steps_made, self.stages.entries, bytes_sent
            )
            records[optimizer] = loaded.get(optimizer, {"param_groups": [{KEY: own}]})
        self.release()
        return records

    def has_other_weights_than_loaded(self) -> bool:
        return any(hooks.have_weights_changed() for hooks in self._record_hooks)

    def release(self) -> None:
        for optimizer, watched in self._watched.items():
            _optimizer_patch.set_step_listener(optimizer, None)
            watched.step_hook.remove()
            watched.record_hooks.release()
        self._watched.clear()
        if self.profiler is not None:
            self.profiler.cancel("all-reduce has ended before all steps were recorded")
            self.set_profiler(None)

    def remove(self, owner: object, replicas: Replicas) -> None:
        """Goes on with the other wrappers, if there are any."""
        if len(self.owners) > 1:
            self.owners.remove(owner)
            self.stages.remove(replicas)
        else:
            for optimizer, watched in self._watched.items():
                if watched.has_stepped:
                    _discovery.set_retired(optimizer, True)
            self.release()
            self.stages.close()

    def set_profiler(self, profiler: Profiler | None) -> None:
        self.profiler = profiler
        while self._profile_hooks:
            self._profile_hooks.pop().remove()
        if profiler is not None:
            for index, parameter in enumerate(self.stages.base.parameters.params):
                note = functools.partial(_note_gradient, profiler, index)
                self._profile_hooks.append(_hooks.after_gradient(parameter, note))

    # Steps.

    def _models(self) -> list[torch.nn.Module]:
        return [replicas.module for replicas, _ in self.stages.wrappers]

    def _parameters(self) -> list[torch.Tensor]:
        return [one for replicas, _ in self.stages.wrappers for one in replicas.shared_parameters()]

    @property
    def passes(self) -> int:
        return sum(hook.passes for hook in self.stages.hooks)

    def _counts_steps(self, optimizer: torch.optim.Optimizer) -> bool:
        references = self._active.references
        return not references or references[0]() in (optimizer, None)

    def before_step(self, optimizer: torch.optim.Optimizer) -> bool:
        """Returns True if this step belongs to the recipe, which has yet to start."""
        watched = self._watched.get(optimizer)
        if watched is None or self._only_allocates(optimizer):
            return False
        watched.has_been_called = True
        if self._stepping not in (None, optimizer):
            return False
        if self.is_inside_averaged:
            raise RunError("step() was called inside averaged(), where the model is the average")
        base = self.stages.base
        if base.has_ended or base.comm.has_aborted:
            base.check_usable()
        if base.plan.on_gpu and _cuda_graphs.is_capturing(base.parameters.device):
            if base.mesh.workers > 1:  # Its replays would count no step, and compare no weights.
                _cuda_graphs.refuse_captured_step()
        base.comm.progress.record_thread()
        # A further optimizer finishes the step after which the change was chosen.
        if not self.is_steady and self._counts_steps(optimizer):
            self._stepping = None
            if self.is_change_due(may_communicate=True):
                return True
        if not self._has_new_mean(optimizer):
            self._check_passes_have_ended()
        self._stepping = optimizer
        if self.stages.is_measuring:
            self._before_step = self.passes, _torch_internals.collectives()
            if watched.communicates:
                self.stages.time_exchange_of_optimizer(has_begun=True)
        if self.profiler is not None:
            self.profiler.add(_timeline.BEGIN, _timeline.OPTIMIZER)
        return False

    def _only_allocates(self, optimizer: torch.optim.Optimizer) -> bool:
        return not optimizer.state and _optimizer_state.only_allocates(optimizer, self.passes > 0)

    def _has_new_mean(self, optimizer: torch.optim.Optimizer) -> bool:
        is_in_pass = any(hook.is_in_pass for hook in self.stages.hooks)
        return self._watched[optimizer].passes_at_step != self.passes and not is_in_pass

    def _check_passes_have_ended(self) -> None:
        with self.stages.base.abort_on_error():
            for replicas, _ in self.stages.wrappers:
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
            self.stages.time_exchange_of_optimizer(has_begun=False)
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
        if self.stages.is_measuring and passes == self.passes:
            if collectives != _torch_internals.collectives():
                watched.communicates = True
                self._obstacle = f"{type(optimizer).__name__} communicates in its step"
        if not was_averaged and self.stages.runs_hooks:
            self._check_passes_have_ended()
            self._check_weights(were_averaged=False)
        if self._counts_steps(optimizer):
            self.count_step()

    def begin_loop(self) -> None:
        """A new optimizer for the same parameters begins a new run of steps()."""
        unused = [one for one, watched in self._watched.items() if not watched.has_been_called]
        if self.step_source is not StepSource.RECORD or self._steps_since_load:
            if self._active.has_successor(unused):
                self._active = ActiveOptimizers()
                self._resume_at(0, StepSource.UNKNOWN)

    @contextlib.contextmanager
    def iteration(self) -> Iterator[int]:
        """Encloses one of steps(), which counts also if GradScaler has skipped the update."""
        step = self.steps_made
        passes = self.passes
        self.is_in_iteration = True
        try:
            yield step
        finally:
            self.is_in_iteration = False
        if self.steps_made == step and self.passes > passes and self._watched:
            self.count_step()

    def count_step(self) -> None:
        self.steps_made += 1
        self.updates += 1
        are_all_in_step = self._are_all_in_step
        self._earlier_passes = self.passes
        self._steps_since_load += 1
        self._is_average = False
        for clock in self._clocks:
            clock.end_step(self.steps_made)
        stages = self.stages
        stages.begin_step(self.steps_made)
        if self._steps_since_load >= self._next_check:
            self._next_check = _equal_weights.next_check(self._steps_since_load)
            if are_all_in_step:
                self._check_weights()
        if not are_all_in_step:
            return
        if stages.is_replayed:
            stages.replay(self.steps_made)
        if self.profiler is not None:  # A profile describes one method.
            base = stages.base
            if not self.profiler.end_step(base, self.steps_made, base.comm.checked_barrier):
                self.set_profiler(None)
        elif stages.is_measuring:
            with stages.base.abort_on_error(), script_clock.stopped():
                stages.measure(self.steps_made, self._find_obstacle)

    def _check_weights(self, were_averaged: bool = True, reads_all: bool = False) -> None:
        base = self.stages.base
        if self._are_all_active and base.mesh.workers > 1:
            self.settle()
            with base.abort_on_error(), script_clock.stopped():
                _equal_weights.check(base.comm, self._parameters(), were_averaged, reads_all)

    def skip_step(self) -> None:
        self.settle()
        base = self.stages.base
        if self._are_all_in_step:
            with base.abort_on_error():
                base.comm.checked_barrier(Call.SKIP)
        for parameter in self._parameters():
            parameter.grad = None
        self.count_step()

    # Averages.

    def average_weights(self) -> None:
        """Takes the mean, where the processes are known to have different weights."""
        self.stages.base.model_sync().mean([parameter.data for parameter in self._parameters()])

    def end_with_average(self) -> None:
        if not self._is_average:
            self._check_weights(reads_all=True)

    def _equalize_buffers(self) -> list[tuple[torch.Tensor, torch.Tensor]]:
        """Returns the buffers that DDP leaves to each process, with their earlier values."""
        self.stages.base.check_usable()
        for replicas, _ in self.stages.wrappers:
            replicas.share_buffers()
        self._check_weights(reads_all=True)
        own = []
        for replicas, base in self.stages.wrappers:
            if not base.options.broadcast_buffers:
                buffers = BufferSync(replicas.module, base.parameters.device)
                own += [(buffer, buffer.clone()) for buffer in buffers.averaged_buffers()]
                with base.abort_on_error():
                    buffers.average(base.comm)
        return own

    def average(self) -> None:
        if not (self._is_average or self.is_inside_averaged):
            self._equalize_buffers()
        self._is_average = True

    @contextlib.contextmanager
    def averaged(self) -> Iterator[None]:
        was_inside = self.is_inside_averaged
        own = [] if self._is_average or was_inside else self._equalize_buffers()
        self.is_inside_averaged = True
        try:
            yield
        finally:
            self.is_inside_averaged = was_inside
            if not self._is_average:
                for buffer, values in own:
                    buffer.copy_(values)

    def mean_gradient_norm(self) -> float | None:
        norms = [replicas.mean_gradient_norm() for replicas, _ in self.stages.wrappers]
        return None if None in norms else math.hypot(*filter(None, norms))

    # Uneven inputs.

    @property
    def is_in_join(self) -> bool:
        return any(replicas.is_in_join for replicas, _ in self.stages.wrappers)

    @property
    def _are_all_active(self) -> bool:
        if self.is_in_join and not self.stages.runs_hooks:  # Nobody counts them.
            return False
        return all(replicas.are_all_active for replicas, _ in self.stages.wrappers)

    @property
    def _are_all_in_step(self) -> bool:
        """Inside join(), only a step's backward pass can show that no process has finished."""
        has_pass = self.passes > self._earlier_passes
        return self._are_all_active and (has_pass or not self.is_in_join)

    def after_join(self) -> None:
        """Gives the processes that have finished early the others' step, moments and schedule."""
        base = self.stages.base
        rows = base.comm.checked_barrier(Call.JOIN, self.steps_made, self._steps_since_load)
        if any(row != rows[0] for row in rows):
            self.steps_made, self._steps_since_load = max(rows)
            self._next_check = self._steps_since_load + 1
            source = rows.index(max(rows))
            for optimizer in self._in_common_order():
                _equal_weights.broadcast_state(optimizer, source, base.parameters.device)
                _schedulers.broadcast(optimizer.param_groups, source, base.mesh)
        self._earlier_passes = self.passes
        self.stages.after_join(self.steps_made)
