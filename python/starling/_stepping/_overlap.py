"""The step modes that overlap communication with the backward pass."""

from collections.abc import Callable

import torch

from starling._base import _torch_internals
from starling._base._errors import RunError
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import StateReconciler
from starling._method.engine._stepper import Phase, Stepper
from starling._model._hooks import after_whole_backward
from starling._stepping._guards import StepGuards
from starling._stepping._mode import StepMode


def mode_of(session: Session) -> type[StepMode]:
    if session.facts.defers_update:
        return DeferredUpdateMode
    return InBackwardMode if session.options.in_backward else StepMode


class _BucketedMode(StepMode):
    """A step mode that passes each bucket to the engine as soon as its gradients are ready."""

    def __init__(self, stepper: Stepper, reconciler: StateReconciler, guards: StepGuards) -> None:
        super().__init__(stepper, reconciler, guards)
        self._seen: set[int] = set()  # the parameters that this backward pass has completed
        self._streams: set[torch.cuda.Stream] = set()  # that have made this pass's gradients

    def _reconcile_before_forward(self) -> None:
        super()._reconcile_before_forward()
        self._reconciler.grow()

    def _take_gradient(self, index: int, phase: Phase) -> None:
        session = self._session
        stepper = self._stepper
        if phase is not Phase.REDUCING:
            if phase is Phase.REDUCED:
                self._reduce_again()
            if not self.may_sync():
                super()._take_gradient(index, phase)
                return
            if phase is Phase.REDUCED:
                self._guards.check_second_reduction()
            stepper.set_lrs()
            self._begin()
            stepper.enter(Phase.REDUCING)
            self._pending_counts = [*map(len, session.parameters.buckets)]
            self._call_after_backward()
        if index in self._seen:
            with session.abort_on_error():
                raise RunError(
                    f"{session.parameters.names[index]} got a second gradient before its backward "
                    "pass had ended; if it is checkpointed, pass use_reentrant=False. DDP allows "
                    "this only with static_graph=True, which Starling does not support"
                )
        session.parameters.collect(index)
        self._seen.add(index)
        if session.parameters.device.type == "cuda":
            self._streams.add(torch.cuda.current_stream(session.parameters.device))
        pending_counts = self._pending_counts
        bucket = session.parameters.bucket_of[index]
        pending_counts[bucket] -= 1
        if self.profiler is not None and self.profiler.holds_buckets_back:
            return  # The buckets are sent when the backward pass has ended.
        if bucket == stepper.next_bucket and pending_counts[bucket] == 0:
            self._await_other_streams()
            with session.abort_on_error():
                while (
                    stepper.next_bucket < len(pending_counts)
                    and pending_counts[stepper.next_bucket] == 0
                ):
                    stepper.mark_bucket_ready()

    def _await_other_streams(self) -> None:
        """A gradient is made on the stream of its forward pass, and a bucket may have several."""
        if len(self._streams) > 1:
            current = torch.cuda.current_stream(self._session.parameters.device)
            for stream in self._streams - {current}:
                current.wait_stream(stream)

    def _reduce_again(self) -> None:
        self._stepper.enter(Phase.IDLE)  # Averaging the mean once more leaves it as it is.

    def _call_after_backward(self) -> None:
        after_whole_backward(self._after_backward)

    def _after_backward(self) -> None:
        if self._seen:
            self._reduce()

    def _reduce(self) -> None:
        """Makes the engine's step from the gradients that the model has."""
        if self._stepper.phase is Phase.REDUCED:
            self._guards.check_second_reduction()
            self._stepper.enter(Phase.IDLE)
        self._begin()
        with self._session.abort_on_error(), torch.no_grad():
            self._session.parameters.collect_from(self._stepper.next_bucket)
            self._end()

    def _end_in_engine(self) -> None:
        super()._end_in_engine()
        self._seen.clear()
        self._streams.clear()


class InBackwardMode(_BucketedMode):
    """The step mode of in_backward=True, in which the backward pass also makes the update."""

    def _gradient_states(self) -> set[tuple[int, int, int]]:
        """Returns the index, the address and the count of edits of each gradient."""
        gradients = enumerate(parameter.grad for parameter in self._session.parameters.params)
        return {
            (index, gradient.data_ptr(), _torch_internals.version(gradient))
            for index, gradient in gradients
            if gradient is not None
        }

    def _reduce(self) -> None:
        super()._reduce()
        self._applied_gradients = self._gradient_states()

    def _are_gradients_edited(self) -> bool:
        return not self._gradient_states() <= self._applied_gradients

    def _reduce_again(self) -> None:
        raise RunError(
            "with in_backward, a step's backward passes but the last belong in no_sync()"
        )

    def _reconcile_before_step(self) -> None:
        if self._stepper.phase is not Phase.REDUCED:
            super()._reconcile_before_step()

    def _update(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> None:
        is_reduced = self._stepper.phase is Phase.REDUCED
        if found_inf is not None or (is_reduced and self._are_gradients_edited()):
            raise RunError(
                "with in_backward the update is made when backward() returns; leave it out to "
                "clip or scale gradients"
            )
        self._guards.trust_weights()
        if not is_reduced:
            self._session.parameters.collect_from(self._stepper.next_bucket)
            self._end()

    def skip(self) -> None:
        if self._stepper.phase is Phase.REDUCED:
            raise RunError("with in_backward the update is made when backward() returns")
        super().skip()


class DeferredUpdateMode(_BucketedMode):
    """Plain all-reduce: backward leaves the mean gradient, as with DDP, and step() updates."""

    _FORWARD_IS_OPTIONAL = True

    def _gradient_hook(self) -> Callable[..., None]:
        return (
            self._on_gradient if self._session.options.group is None else self._on_gradient_in_group
        )

    def _on_gradient_in_group(self, index: int, *_: object) -> None:
        if self._stepper.phase is Phase.AVERAGED:
            return
        if self._session.parameters.sharded:
            self._session.parameters.take(index)
        if not self._seen and self.may_sync():
            self._seen.add(index)
            # DDP and FSDP2 finish the group's gradients in callbacks, which must come first.
            _torch_internals.after_backward(self._call_after_backward)

    def _end_in_engine(self) -> None:
        super()._end_in_engine()
        session = self._session
        if self._active and self._mean_of_active:
            session.parameters.g.mul_(session.mesh.workers / len(self._active))
        session.parameters.restore_gradients(self._guards.unused_in_mean())

    def _update(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> None:
        if self._stepper.phase is not Phase.REDUCED:
            super()._update(scale, found_inf)
        else:
            self._session.parameters.collect_from(0)
            if not self._unscale(scale, found_inf):
                return  # The mean has overflowed, so all skip the update.
        self._session.local_engine.deferred_update()

    def before_own_update(self) -> None:
        super().before_own_update()
        if self._stepper.phase is not Phase.REDUCED:
            self._reduce()

    def skip(self) -> None:
        self._session.check_usable()
        self._session.parameters.drop_gradients()
        self._stepper.after_step_without_engine()
        if self._stepper.phase is Phase.REDUCED:
            self._stepper.enter(Phase.IDLE)

    def shadow_step(self) -> None:
        self.skip()
        self._reduce()
        self.skip()

    def after_iteration_without_step(self, step: int) -> None:
        self._session.local_engine.skip_steps(1)  # The engine counts only steps that update.
