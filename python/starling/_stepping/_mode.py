"""Turns a script's forward passes, backward passes and step() into the engine's steps."""

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base import _timeline, _torch_internals
from starling._base._errors import RunError
from starling._comm._communicator import Call
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import StateReconciler
from starling._method.engine._stepper import Phase, Stepper
from starling._model import _hooks
from starling._model._parameters import Groups
from starling._stepping._guards import StepGuards

if TYPE_CHECKING:
    from torch.utils.hooks import RemovableHandle


def no_step_error(step: int) -> RunError:
    return RunError(
        f"iteration {step} of steps() has made no step; each calls step() or skip_step() once"
    )


class Profiler(Protocol):
    """Receives the events of each step while profile() records."""

    holds_buckets_back: bool

    def add(self, kind: int, detail: object = None) -> None: ...
    def end_step(self, session: Session, steps: int, barrier: Callable[[Call], object]) -> bool: ...
    def cancel(self, why: str) -> None: ...


class StepMode:
    """Drives the engine from the model's hooks and the optimizer's step().

    In this default mode, step() makes the engine's step. _overlap.py has the other modes.
    """

    _FORWARD_IS_OPTIONAL = False  # torch.compile may then leave out the hook.

    def __init__(self, stepper: Stepper, reconciler: StateReconciler, guards: StepGuards) -> None:
        self._session = stepper.session
        self._stepper = stepper
        self._reconciler = reconciler
        self._guards = guards
        self.profiler: Profiler | None = None  # while profile() records
        self._profile_hooks: list[RemovableHandle] = []
        self.dropped_gradients = 0  # steps so far with an overflow, or made by `skip`
        self.follows_forward = False  # whether the model has run since the last step
        self._syncs = True  # False in no_sync()
        self._sends_in_backward = False
        self._has_shared_buffers = False  # in this step
        self.join(None)

    def start(self) -> None:
        self._session.start(self._register_hooks, self._guards.forget_weights)

    def _register_hooks(self) -> list["RemovableHandle"]:
        session = self._session
        model = self._session.model
        self._guards.start()
        roots = _hooks.roots_of(model)
        wrappers = [
            module for module in model.modules() if isinstance(module, DistributedDataParallel)
        ]
        self._sync_flag_modules = [*roots, *wrappers]
        hooks = _hooks.before_load(model, _hooks.weakly(self._reconciler.before_load))
        if session.comm.orders_streams:
            for module in roots:
                hooks.append(
                    _torch_internals.before_save(module, _hooks.weakly(session.before_save))
                )
        if not session.options.is_module:
            is_optional = self._FORWARD_IS_OPTIONAL and not self._guards.shares_before_forward
            for module in roots:
                hook = _hooks.BeforeForward(_hooks.weakly(self._on_forward_of_model), is_optional)
                hooks.append(_torch_internals.before_forward(module, hook))
        self._hook_for_profile()
        return hooks + self._hook_gradients() if session.parameters.needs_g else hooks

    def _hook_gradients(self) -> list["RemovableHandle"]:
        on_gradient = self._gradient_hook()
        if on_gradient is None:
            return []
        on_gradient = _hooks.weakly(on_gradient)
        return [
            _hooks.after_gradient(parameter, functools.partial(on_gradient, index))
            for index, parameter in enumerate(self._session.parameters.params)
        ]

    def _hook_for_profile(self) -> None:
        """Hooks the gradients while a profile records, if nothing else needs them."""
        while self._profile_hooks:
            self._profile_hooks.pop().remove()
        if self.profiler is not None and not self._session.parameters.needs_g:
            self._profile_hooks = self._hook_gradients()

    def _gradient_hook(self) -> Callable[..., None] | None:
        # FSDP2 keeps its gradients, and an old torch's hooks would come before those of DDP.
        can_take = _hooks.HAS_GRADIENT_HOOKS and not self._session.parameters.sharded
        return self._on_gradient if self._session.options.group is None or can_take else None

    @property
    def syncs(self) -> bool:
        return self._syncs

    def set_syncs(self, syncs: bool) -> bool:
        """Sets whether backward passes may communicate, and returns the previous setting."""
        previous = self._syncs
        self._syncs = syncs
        return previous

    def may_sync(self) -> bool:
        # A script that was written for DDP sets DDP's flag on the model.
        return self._syncs and all(
            vars(module).get("require_backward_grad_sync", True)
            for module in self._sync_flag_modules
        )

    def set_profiler(self, profiler: Profiler | None) -> Profiler | None:
        """Installs a profiler, and returns the previous one."""
        previous = self.profiler
        self.profiler = profiler
        self._hook_for_profile()
        return previous

    def cancel_profile(self, why: str) -> None:
        profiler = self.set_profiler(None)
        if profiler is not None:
            profiler.cancel(why)

    def groups(self) -> Groups:
        return self._session.groups()

    def join(self, announce: Callable[[], list[int]] | None, of_active: bool = False) -> None:
        """Inside join(), `announce` comes before each step and returns the workers that make it."""
        self._announce = announce
        self._mean_of_active = of_active
        if announce is None:
            self._active: list[int] | None = None

    def broadcast_buffers(self) -> None:
        self._guards.broadcast_buffers(self._active)

    def forget_until(self, step: int) -> None:
        """Drops what a site that joins at `step` would not know, so that all sites act alike."""
        self._stepper.set_average(False)
        self._guards.count_from(step)

    def _begin(self) -> None:
        """Begins the engine's step, unless that was done."""
        session = self._session
        stepper = self._stepper
        session.check_usable()
        if stepper.phase is not Phase.IDLE:
            return
        if not stepper.may_step:
            raise RunError(
                "with site=, a history or train.sync_seconds, train in `for step in steps(total)`, "
                "with one step in each iteration: a worker may have to resume at a later step"
            )
        session.parameters.read_for_step()
        with session.abort_on_error():
            self._active = self._announce() if self._announce else None
            self._reconciler.before_step()
            if self._broadcasts_at_begin():
                self.broadcast_buffers()
        stepper.begin()

    def _broadcasts_at_begin(self) -> bool:
        # Inside join(), the source of the buffers is known only once the step begins.
        session = self._session
        return bool(self._announce and session.facts.workers_are_equal and session.buffers)

    def _share_buffers(self) -> None:
        """Broadcasts before a step's first forward pass the buffers that a script may use itself.

        Until then each worker has its own values, as under DDP, such as counts that it adds up.
        """
        phase = self._stepper.phase
        is_new_step = phase is Phase.REDUCED or not self._has_shared_buffers
        is_between_passes = phase in (Phase.IDLE, Phase.BEGUN, Phase.REDUCED)
        is_due = is_new_step and is_between_passes and not self._announce
        if is_due and self._guards.shares_before_forward:
            self._reconciler.restore_own_weights()
            # A method may start only in the first step(), and its workers start out equal.
            if self._stepper.steps:
                self._guards.broadcast_before_forward()
            self._has_shared_buffers = True

    def _on_forward_of_model(self) -> None:
        wrapper = _torch_internals.running_ddp()
        if wrapper is not None and self._session.options.group is None:
            if any(p is self._session.parameters.params[0] for p in wrapper.parameters()):
                raise RunError(
                    "the model was put into DistributedDataParallel, which averages every "
                    "gradient; leave that out, or use starling.hf.Trainer, "
                    "starling.accelerate.prepare, or Starling's strategy for Lightning or Fabric"
                )
        self._share_buffers()
        self._on_forward()

    def on_forward_of_wrapper(self, syncs: bool, is_training: bool) -> None:
        self._syncs = syncs
        if is_training:
            self._share_buffers()
            self._on_forward()

    def note_forward(self) -> None:
        self.follows_forward = True

    def _on_forward(self) -> None:
        """Runs before each forward pass that records gradients."""
        self.note_forward()
        if self.profiler is not None:
            self.profiler.add(_timeline.FORWARD)
        if self._stepper.phase is not Phase.IDLE:
            return
        self._reconcile_before_forward()
        if self._broadcasts_at_begin():
            self._begin()
        session = self._session
        if not session.sends_early:
            return
        # One worker may run a forward pass alone, so that must not start anything collective. An
        # exchange over NCCL would block every later collective of that worker, and one that
        # replicas split cannot end without all of them.
        if session.comm.orders_streams or session.exchange_layout.replicas:
            self._sends_in_backward = True
        else:
            self._send_early()

    def _reconcile_before_forward(self) -> None:
        self._reconciler.restore_own_weights()

    def _send_early(self) -> None:
        if self._stepper.may_step and self._session.comm.may_post_early:
            if self._guards.may_send_early and not self._reconciler.is_due():
                self._begin()
            self._guards.mark_weights()

    def _on_gradient(self, index: int, *_: object) -> None:
        phase = self._stepper.phase
        if phase is not Phase.AVERAGED:
            if self.profiler is not None:
                self.profiler.add(_timeline.GRADIENT, index)
            self._take_gradient(index, phase)

    def _take_gradient(self, index: int, phase: Phase) -> None:
        if self._sends_in_backward and phase is Phase.IDLE and self.may_sync():
            self._sends_in_backward = False
            self._send_early()
        self._session.parameters.take(index)

    def step(
        self, scale: torch.Tensor | None = None, found_inf: torch.Tensor | None = None
    ) -> None:
        """Implements the script's step(). The arguments are GradScaler's."""
        session = self._session
        stepper = self._stepper
        self._prepare_update()
        with session.abort_on_error():
            self._update(scale, found_inf)
            session.parameters.write()
        stepper.after_script_step()
        self._sends_in_backward = False
        self._has_shared_buffers = False
        self.follows_forward = False

    def before_own_update(self) -> None:
        """Precedes an update that an optimizer makes outside the engine. `step` must follow."""
        if self._stepper.phase is not Phase.BEGUN:
            self._prepare_update()

    def _prepare_update(self) -> None:
        session = self._session
        stepper = self._stepper
        if stepper.phase is Phase.AVERAGED:
            raise RunError("step() was called inside averaged(), where the model is the average")
        session.check_usable()
        if stepper.phase is Phase.IDLE:  # A worker that skips the step makes no forward pass.
            self._share_buffers()
        self._reconcile_before_step()
        session.plan.check_optimizer(session.groups())
        stepper.set_lrs()
        if stepper.is_idle:  # zero_grad() may have left zeros, with which Adam would still move.
            session.parameters.drop_gradients()
        if stepper.phase is not Phase.IDLE:
            session.parameters.read_for_step()
        self._begin()

    def _reconcile_before_step(self) -> None:
        self._reconciler.grow()

    def _update(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> None:
        self._guards.check_weights()
        self._session.parameters.collect_from(self._stepper.next_bucket)
        self._unscale(scale, found_inf)
        self._end()

    def _unscale(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> bool:
        """Returns whether the gradient is finite."""
        parameters = self._session.parameters
        if found_inf is not None and found_inf:
            parameters.g.zero_()  # The others wait for this worker, so it cannot skip the step.
            self.dropped_gradients += 1
            return False
        if scale is not None:
            parameters.g.div_(scale.to(parameters.device))
        return True

    def _end(self) -> None:
        session = self._session
        stepper = self._stepper
        with stepper.ending():
            if session.plan.inner is not None:
                unused = self._guards.unused_in_update(stepper.next_bucket > 0, self._active)
                session.plan.inner.set_unused(unused)
                session.plan.inner.set_idle(stepper.is_idle)
            self._end_in_engine()
            if not self._session.facts.workers_are_equal:
                session.average_buffers(stepper.steps)
            elif self._active is None:
                self._guards.keep_equal(only_statistics=self._has_shared_buffers)
        self._end_step_of_profile()

    def _end_step_of_profile(self) -> None:
        stepper = self._stepper
        profiler = self.set_profiler(None)
        if profiler and profiler.end_step(self._session, stepper.steps, stepper.checked_barrier):
            self.set_profiler(profiler)

    def _end_in_engine(self) -> None:
        self._stepper.end()

    def skip(self) -> None:
        """Takes part in a step without a gradient of its own."""
        self._session.check_usable()
        self._session.parameters.drop_gradients()
        self.dropped_gradients += 1
        with torch.no_grad():
            self.step()

    def shadow_step(self) -> None:
        """Takes part in the backward pass and the step of the others, inside join()."""
        self.skip()

    def after_iteration_without_step(self, step: int) -> None:
        """Handles an iteration of steps() in which the engine's step count has not advanced."""
        raise no_step_error(step)
