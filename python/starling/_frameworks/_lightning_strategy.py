"""What Starling's two strategies for Lightning have in common."""

import abc
import contextlib
import pickle
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, cast

import torch

from starling._base import _loader_workers
from starling._base._errors import ConfigError
from starling._comm._script_collectives import warn_of_option
from starling._frameworks._callback_edits import EditGuard, FinalEdits
from starling._frameworks._lightning_checkpoint_choice import CheckpointChoice
from starling._frameworks._lightning_moving_averages import MovingAverages
from starling._frameworks._lightning_package import pl
from starling._frameworks._lightning_precision import unscale_before_clipping
from starling._frameworks._lightning_signals import DeferredSignalHandlers
from starling._frameworks._lightning_site_loop import LightningSiteLoop
from starling._frameworks._snapshot import snapshot
from starling._frameworks.sites._site import Site
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle

if TYPE_CHECKING:
    from lightning.pytorch import LightningModule, Trainer


def _detached(value: object) -> object:
    return value.detach() if isinstance(value, torch.Tensor) else value


def _has_made_last_update(trainer: "Trainer") -> bool:
    """estimated_stepping_batches would be too low with several optimizers."""
    if 0 <= trainer.max_steps <= trainer.global_step:
        return True
    batches = trainer.fit_loop.epoch_loop.batch_progress.current.ready
    is_last_batch = trainer.is_last_batch or batches >= trainer.num_training_batches
    return is_last_batch and 0 < (trainer.max_epochs or 0) <= trainer.current_epoch + 1


class MethodStrategy(pl.strategies.ParallelStrategy):
    """Averages for validation, checkpoints and the end, and handles signals and sites.

    A subclass wraps the model during fit(), and passes the wrapper to `_attach`.
    """

    def __init__(self, site_of_job: Site | None, **options: Any) -> None:
        super().__init__(**options)
        self._site = site_of_job
        self.starling: DataParallel | None = None  # during fit()
        self._site_loop: LightningSiteLoop | None = None  # likewise
        self._last_outputs: dict[str, Any] = {"loss": torch.zeros(())}  # for idle steps
        self._in_validation = contextlib.ExitStack()
        self._logged_step = 0
        self._in_fit = contextlib.ExitStack()
        self._edit_guard = EditGuard("a hook of a validation or a save", "on_train_batch_end")
        self._final_edits: FinalEdits | None = None

    @abc.abstractmethod
    def _load_weights(self, path: str, weights_only: bool | None) -> None:
        """Loads a checkpoint's model, and nothing else."""

    @property
    def _connected_module(self) -> "LightningModule":
        assert self.lightning_module is not None
        return self.lightning_module

    def setup_environment(self) -> None:
        super().setup_environment()
        _loader_workers.protect()
        # setup() is too late: the module's setup hook runs first, and may ask for the batch count.
        if self._site:
            trainer = self._connected_module.trainer
            if trainer.state.fn == "fit":
                self._site_loop = LightningSiteLoop(trainer, self._site)
                self._checkpoint_choice = CheckpointChoice(trainer)

    def _attach(self, trainer: "Trainer", model: DataParallel) -> None:
        TrainingHandle(model).use_loop_of_framework()
        unscale_before_clipping(self.precision_plugin)
        self.starling = model
        self._moving_averages = MovingAverages(trainer, model, is_site=self._site is not None)
        self._average_around_hooks(trainer)
        if self._site and self._site_loop:
            self._site.attach(model)
            if getattr(self.precision_plugin, "scaler", None) is not None:  # It needs gradients.
                self._site.handle.forbid_idle_steps()
            signals = DeferredSignalHandlers(trainer, model)
            self._in_fit.callback(signals.close)
            self._site_loop.patch_loops(signals)
        elif self.world_size > 1:
            has_local_steps = TrainingHandle(model).has_local_steps
            syncs = any(isinstance(one, torch.nn.SyncBatchNorm) for one in model.modules())
            if has_local_steps and syncs and self.is_global_zero:
                warn_of_option("sync_batchnorm=True")
            # If Lightning lacks one of _NEEDS, the user has been warned and its handlers stay.
            with contextlib.suppress(AttributeError):
                signals = DeferredSignalHandlers(trainer, model)
                self._in_fit.callback(signals.close)
                if not TrainingHandle(model).facts.workers_are_equal:
                    signals.take_over_timers()

    def _average_around_hooks(self, trainer: Any) -> None:
        """Lightning calls its strategy only after the hooks that save or that end a run."""
        original_save = trainer.save_checkpoint

        def save_checkpoint(*arguments: Any, **options: Any) -> None:
            with self._averaged():
                self._moving_averages.average()
                original_save(*arguments, **options)

        if "save_checkpoint" in vars(trainer):
            self._in_fit.callback(setattr, trainer, "save_checkpoint", original_save)
        else:
            self._in_fit.callback(delattr, trainer, "save_checkpoint")
        trainer.save_checkpoint = save_checkpoint
        first = pl.callbacks.LambdaCallback(
            on_train_batch_end=self._before_batch_end_hooks,
            on_validation_start=self._before_validation_hooks,
            on_validation_epoch_end=self._edit_guard.after_evaluation,
            on_train_end=self._before_final_hooks,
        )
        trainer.callbacks.insert(0, first)
        self._in_fit.callback(trainer.callbacks.remove, first)

    def process_dataloader(self, dataloader: object) -> object:
        if self._site_loop and self._connected_module.trainer.training:
            return self._site_loop.prepare_loader(cast(Iterable[object], dataloader))
        return dataloader

    def _averaged(self, evaluates: bool = False) -> contextlib.AbstractContextManager[object]:
        if self.starling is None:  # Only fit() wraps the model.
            return contextlib.nullcontext()
        if self._site_loop:
            averaged = self._site_loop.averaged(evaluates)
        else:
            trainer = self._connected_module.trainer
            is_final = trainer.should_stop or _has_made_last_update(trainer)
            averaged = TrainingHandle(self.starling).average_of_step(evaluates, is_final)
        return self._edit_guard.around(self.starling, averaged)

    def _before_batch_end_hooks(self, trainer: "Trainer", *_: object) -> None:
        if self._site and self._site.handle.is_idle_step:
            self._site.handle.fill_gradients()
        if self.starling is not None and _has_made_last_update(trainer):
            TrainingHandle(self.starling).end_with_average()
        self._log_metrics(trainer)

    def _log_metrics(self, trainer: "Trainer") -> None:
        step = trainer.global_step
        period = vars(trainer)["log_every_n_steps"]
        if self.starling is None or step == self._logged_step or not period or step % period:
            return
        self._logged_step = step
        if values := TrainingHandle(self.starling).log_values():
            for logger in trainer.loggers:
                logger.log_metrics(values, step - 1)  # Lightning numbers its own rows from 0.

    def training_step(self, *arguments: Any, **options: Any) -> Any:
        elastic_loop = self._site_loop and self._site_loop.elastic_loop
        if (
            not elastic_loop
            or not TrainingHandle(cast(DataParallel, self.starling)).facts.tunes_interval
        ):
            return super().training_step(*arguments, **options)
        if elastic_loop.is_idle_step:
            # Backward then reaches no parameter, so the optimizer's step() only mixes.
            loss = self._last_outputs["loss"].detach().to(self.root_device).requires_grad_()
            return {**self._last_outputs, "loss": loss}
        outputs = super().training_step(*arguments, **options)
        if outputs is not None:
            named = outputs if isinstance(outputs, Mapping) else {"loss": outputs}
            self._last_outputs = {name: _detached(value) for name, value in named.items()}
        return outputs

    def _before_validation_hooks(self, *_: object) -> None:
        self._in_validation.enter_context(self._averaged(evaluates=True))
        self._moving_averages.average()

    def on_validation_end(self) -> None:
        self._in_validation.close()

    def _load_best_weights(self, path: str) -> None:
        try:
            self._load_weights(path, self._checkpoint_choice.weights_only)
        except pickle.UnpicklingError as error:
            raise ConfigError(
                f"{path} holds the run's best model, and more than weights. If you trust it, pass "
                f"weights_only=False to fit(). {error}"
            ) from error

    def _before_final_hooks(self, *_: object) -> None:
        assert self.starling is not None
        if self._site_loop and self._site_loop.elastic_loop:
            self._site_loop.finish(self._load_best_weights)
        else:
            self.starling.average()
        self._moving_averages.average()
        self._final_edits = FinalEdits(self.starling, is_site=self._site is not None)

    def on_train_end(self) -> None:
        assert self._final_edits is not None
        self._final_edits.reconcile()

    def teardown(self) -> None:
        self._in_validation.close()
        site_loop = self._site_loop
        self._site_loop = None
        self._final_edits = None
        self.starling = None
        with self._in_fit:
            if site_loop is not None:
                site_loop.close()
        super().teardown()

    def lightning_module_state_dict(self) -> dict[str, Any]:
        with self._averaged():
            return cast(dict[str, Any], snapshot(super().lightning_module_state_dict()))
