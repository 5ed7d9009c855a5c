"""Makes Lightning's workers act on a signal or on max_time after the same step."""

import signal
from typing import TYPE_CHECKING, Any, cast

from starling._frameworks._lightning_package import pl
from starling._loop._data_parallel import DataParallel

if TYPE_CHECKING:
    from lightning.pytorch import Trainer


class DeferredSignalHandlers:
    """Lightning's signal handlers, deferred until all workers have finished the same step.

    It takes the place of Lightning's check for SIGTERM, which is a collective before each batch.
    """

    def __init__(self, trainer: "Trainer", model: DataParallel) -> None:
        self._trainer = trainer
        self._model = model
        # These two are untyped because their methods are replaced.
        self._connector = cast(Any, trainer._signal_connector)
        self._epoch_loop = cast(Any, trainer.fit_loop.epoch_loop)
        self._requeue = self._connector._slurm_sigusr_handler_fn
        self._advance = self._epoch_loop.advance
        self._timers: list[Any] = []
        self._received: set[str] = set()
        self._connector._sigterm_notifier_fn = lambda *_: self._received.add("terminate")
        self._connector._slurm_sigusr_handler_fn = lambda *_: self._received.add("requeue")
        if hasattr(self._epoch_loop, "_broadcast_sigterm_tensor"):
            self._epoch_loop._broadcast_sigterm_tensor = self._before_batch
        else:  # Older versions make no such check.
            self._epoch_loop.advance = self._check_and_advance

    def _check_and_advance(self, *arguments: object) -> None:
        self._before_batch()
        self._advance(*arguments)

    def _received_on_any_rank(self, action: str) -> bool:
        return self._trainer.strategy.reduce_boolean_decision(action in self._received, all=False)

    def _before_batch(self) -> None:
        if self._epoch_loop.batch_progress.current.ready % self._trainer.accumulate_grad_batches:
            return
        if self._model.should_stop(self.has_pending() or self._is_time_up()):
            self.run_pending()
            for timer in self._timers:
                timer._check_time_remaining(self._trainer)

    def take_over_timers(self) -> None:
        """The timer of max_time would broadcast rank 0's decision after each batch."""
        for timer in vars(self._trainer)["callbacks"]:
            if type(timer) is not pl.callbacks.Timer or timer.time_remaining() is None:
                continue
            if timer._interval == "step" and hasattr(timer, "_check_time_remaining"):
                vars(timer).update(on_train_batch_end=lambda *_, **__: None)
                self._timers.append(timer)

    def _is_time_up(self) -> bool:
        if self._trainer.should_stop or not self._trainer.is_global_zero:
            return False
        return any(timer.time_remaining() <= 0 for timer in self._timers)

    def has_pending(self) -> bool:
        return bool(self._received)

    def run_pending(self) -> bool:
        """Runs the deferred handlers, and returns whether a signal caused the stop."""
        requeues = self._received_on_any_rank("requeue")
        if requeues:  # Training continues until Slurm ends it.
            environment = getattr(self._trainer.strategy, "cluster_environment", None)
            number = getattr(environment, "requeue_signal", signal.SIGUSR1)
            self._requeue(number, None)
            self._received.discard("requeue")
        if self._received_on_any_rank("terminate"):
            self._connector.received_sigterm = True
            raise pl.utilities.exceptions.SIGTERMException
        return requeues

    def close(self) -> None:
        for timer in self._timers:
            del timer.on_train_batch_end
        self._connector.received_sigterm |= "terminate" in self._received
        del self._connector._sigterm_notifier_fn
        del self._connector._slurm_sigusr_handler_fn
        if vars(self._epoch_loop).pop("_broadcast_sigterm_tensor", None) is None:
            del self._epoch_loop.advance
