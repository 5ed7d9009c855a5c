"""What Starling's two strategies for Lightning have in common."""

import abc
import contextlib
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, cast

import torch

from starling import _loader_workers
from starling._comm._script_collectives import warn_of_option
from starling._frameworks._callback_edits import CallbackEdits
from starling._frameworks._lightning_checkpoint_choice import skip_unreadable_checkpoint
from starling._frameworks._lightning_moving_averages import MovingAverages
from starling._frameworks._lightning_package import pl
from starling._frameworks._lightning_signals import DeferredSignalHandlers
from starling._frameworks._lightning_site_loop import LightningSiteLoop
from starling._frameworks._snapshot import snapshot
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._sites._site import Site

if TYPE_CHECKING:
    from lightning.pytorch import LightningModule, Trainer


def _detached(value: object) -> object:
    return value.detach() if isinstance(value, torch.Tensor) else value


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
        self._final_edits: CallbackEdits | None = None

    @abc.abstractmethod
    def _load_weights(self, path: str) -> None:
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
                skip_unreadable_checkpoint(trainer)

    def _attach(self, trainer: "Trainer", model: DataParallel) -> None:
        TrainingHandle(model).refuse_timed_intervals()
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
            on_train_batch_end=self._before_batch_end_hooks, on_train_end=self._before_final_hooks
        )
        trainer.callbacks.insert(0, first)
        self._in_fit.callback(trainer.callbacks.remove, first)

    def process_dataloader(self, dataloader: object) -> object:
        if self._site_loop and self._connected_module.trainer.training:
            return self._site_loop.prepare_loader(cast(Iterable[object], dataloader))
        return dataloader

    def _averaged(self, evaluates: bool = False) -> contextlib.AbstractContextManager[object]:
        if self._site_loop:
            return self._site_loop.averaged(evaluates)
        if self.starling is None:  # Only fit() wraps the model.
            return contextlib.nullcontext()
        trainer = self._connected_module.trainer
        handle = TrainingHandle(self.starling)
        # A stream without max_steps has -1 steps.
        is_final = trainer.should_stop or (
            handle.policies.evaluates_outer_model
            and trainer.global_step > 0
            and 0 <= trainer.estimated_stepping_batches <= trainer.global_step
        )
        return handle.average_of_step(evaluates, is_final)

    def _before_batch_end_hooks(self, trainer: "Trainer", *_: object) -> None:
        if self._site and self._site.handle.is_idle_step:
            self._site.handle.fill_gradients()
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

    def on_validation_start(self) -> None:
        self._in_validation.enter_context(self._averaged(evaluates=True))
        if self.starling is not None:
            self._moving_averages.average()

    def on_validation_end(self) -> None:
        self._in_validation.close()

    def _average_for_good(self) -> None:
        assert self.starling is not None
        if self._site_loop and self._site_loop.elastic_loop:
            self._site_loop.finish(self._load_weights)
        else:
            self.starling.average()

    def _before_final_hooks(self, *_: object) -> None:
        assert self.starling is not None
        if self._moving_averages.stay_local:
            return  # The final average then combines them, once their callback has loaded them.
        self._average_for_good()
        self._moving_averages.average()
        self._final_edits = CallbackEdits(self.starling)

    def on_train_end(self) -> None:
        edits = self._final_edits
        self._final_edits = None
        if edits is None:
            self._average_for_good()
        elif self._site:
            edits.warn_if_final()
        else:
            edits.average_if_final()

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
