"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
import re
import signal
from collections.abc import Iterable, Iterator, Mapping
from inspect import signature
from typing import TYPE_CHECKING, Any, cast

import torch

from starling import _config, _torch_internals, _worker_files
from starling._comm._script_collectives import warn_of_option
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._sites import _loaders
from starling._sites._elastic_loop import ElasticLoop, refuse
from starling._sites._site import Site

if TYPE_CHECKING:
    from pathlib import Path

    from lightning.pytorch import LightningModule, Trainer
    from lightning.pytorch.loops.fetchers import _DataFetcher

try:
    from lightning.pytorch.strategies import DDPStrategy
except ImportError:
    if not TYPE_CHECKING:  # It is the same code under another name.
        from pytorch_lightning.strategies import DDPStrategy

_TESTED = "lightning 2.6"
_TRAINER = DDPStrategy.__module__.partition(".strategies")[0]
_CONNECTOR = f"{_TRAINER}.trainer.connectors.signal_connector:_SignalConnector"
_LOOP = f"{_TRAINER}.loops.training_epoch_loop:_TrainingEpochLoop"
_UNSYNCED_SIGNAL = "a signal may find the workers in different steps"
_NEEDS = [
    (f"{_TRAINER}:Trainer.__init__", "_signal_connector", _UNSYNCED_SIGNAL),
    (_CONNECTOR, "_sigterm_notifier_fn _slurm_sigusr_handler_fn", _UNSYNCED_SIGNAL),
    (_LOOP, "_broadcast_sigterm_tensor", _UNSYNCED_SIGNAL),
    (_LOOP, "advance _should_accumulate _should_check_val_fx", "site= will fail"),
    (f"{_LOOP}.__init__", "_batches_that_stepped", "a site that joins logs at the wrong steps"),
    (f"{_TRAINER}.loops.fit_loop:_FitLoop.__init__", "_data_fetcher", "site= will fail"),
    (f"{DDPStrategy.__module__}:DDPStrategy", "_setup_model", "plain DDP will refuse the method"),
    (f"{DDPStrategy.__module__}:DDPStrategy.__init__", "_ddp_kwargs", "training will fail"),
]


def _resolve_hpc_checkpoint(path: "str | Path") -> "str | Path":
    """Returns the latest Slurm checkpoint if Lightning has misread its version, or else `path`.

    Lightning takes a file hpc_ckpt_1.ckpt.worker2 of release 36e5f7e9 for hpc_ckpt_12.ckpt.
    """
    folder, requested_name = os.path.split(str(path))
    match = re.fullmatch(r"hpc_ckpt_(\d+)\.ckpt", requested_name)
    if not match:
        return path
    filesystem, inner_path = _worker_files.filesystem_of(path)
    files = filesystem.glob(os.path.dirname(inner_path) + "/hpc_ckpt_*")
    names = [os.path.basename(file) for file in files]
    versions = {name: int("0" + re.sub(r"\D", "", name)) for name in names}
    checkpoints = [name for name in names if name.endswith(".ckpt")]
    if requested_name in checkpoints or not checkpoints or int(match[1]) != max(versions.values()):
        return path
    return os.path.join(folder, max(checkpoints, key=versions.__getitem__))


class _DeferredSignalHandlers:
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
        self._terminate = self._epoch_loop._broadcast_sigterm_tensor
        self._received: set[str] = set()
        self._connector._sigterm_notifier_fn = lambda *_: self._received.add("terminate")
        self._connector._slurm_sigusr_handler_fn = lambda *_: self._received.add("requeue")
        self._epoch_loop._broadcast_sigterm_tensor = self._before_batch

    def _received_on_any_rank(self, action: str) -> bool:
        return self._trainer.strategy.reduce_boolean_decision(action in self._received, all=False)

    def _before_batch(self) -> None:
        if self._epoch_loop.batch_progress.current.ready % self._trainer.accumulate_grad_batches:
            return
        if self._model.should_stop(self.has_pending()):
            self.run_pending()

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
            self._terminate()
        return requeues

    def close(self) -> None:
        self._connector.received_sigterm |= "terminate" in self._received
        del self._connector._sigterm_notifier_fn
        del self._connector._slurm_sigusr_handler_fn
        del self._epoch_loop._broadcast_sigterm_tensor


def _detached(value: object) -> object:
    return value.detach() if isinstance(value, torch.Tensor) else value


def _set_counts(tracker: object, completed: int, in_progress: bool = False) -> None:
    """Sets all counters of one of Lightning's progress trackers."""
    started = completed + 1 if in_progress else completed
    for name in vars(tracker):
        setattr(tracker, name, started if name in ("ready", "started") else completed)


class _SiteLoop:
    """A patch of Lightning's fit loop with site=, where a job may join a run at any step.

    Before each step it sets Lightning's progress counters to the run's current step.
    """

    def __init__(self, trainer: "Trainer", site: Site) -> None:
        self._trainer = trainer
        self._site = site
        self._batches_per_step = trainer.accumulate_grad_batches
        # Lightning's types allow for a loop without data: no fetcher, and infinitely many batches.
        self._fit_loop: Any = trainer.fit_loop
        self._epoch_loop: Any = trainer.fit_loop.epoch_loop
        self._batches: list[_loaders.SeekableBatches] = []
        self._has_sought = False
        self.elastic_loop: ElasticLoop | None = None
        module = trainer.lightning_module
        # Lightning's connectors set these attributes, so the Trainer's type lacks them.
        callbacks = trainer.callbacks  # type: ignore[attr-defined]
        reloads = trainer.reload_dataloaders_every_n_epochs  # type: ignore[attr-defined]
        callback_names = {type(callback).__name__ for callback in callbacks}
        unsupported = {
            "manual optimization": not module.automatic_optimization,
            "dataloader_iter": "dataloader_iter" in signature(module.training_step).parameters,
            "GradientAccumulationScheduler": "GradientAccumulationScheduler" in callback_names,
            "reload_dataloaders_every_n_epochs": reloads,
        }
        for feature, is_on in unsupported.items():
            refuse({f"{feature}, under which a step's batches are unknown": is_on})
        refuse({"a second fit(); make a new Trainer, and resume from a checkpoint": site.model})

    def patch_loops(self, signals: _DeferredSignalHandlers) -> None:
        self._signals = signals
        self._original_run = self._fit_loop.run
        self._original_advance = self._epoch_loop.advance
        vars(self._fit_loop).update(run=self._run)
        vars(self._epoch_loop).update(advance=self._advance, _broadcast_sigterm_tensor=lambda: None)

    def prepare_loader(self, loader: Iterable[object]) -> object:
        batches, count = _loaders.for_trainer(
            loader,
            self._site,
            torch.initial_seed(),
            self._batches_per_step,
            self._trainer.max_steps,
        )
        self._batches.append(batches)

        def iterate(_: object) -> Iterator[object]:
            while True:
                yield next(batches.iterator)

        return _loaders.loader_proxy(batches.loader, __len__=lambda _: count, __iter__=iterate)

    def _schedule(self) -> tuple[object, ...]:
        """Returns the settings that decide in which steps validation and epoch schedulers run.

        Sites compare this value, so it must remain a plain tuple.
        """
        trainer = self._trainer
        per_step = self._batches_per_step
        batches = self._fit_loop.max_batches
        by_epoch = any(config.interval == "epoch" for config in trainer.lr_scheduler_configs)
        validations = None
        if trainer.enable_validation:
            every_batches = trainer.val_check_batch
            every_epochs = trainer.check_val_every_n_epoch
            refuse(
                {"a val_check_interval in time, because sites validate together": not every_batches}
            )
            assert every_batches is not None
            validations = every_batches / per_step, every_epochs
            by_epoch |= bool(every_epochs or batches % per_step)
        return validations, by_epoch and batches / per_step

    def _run(self) -> None:
        trainer = self._trainer
        self._fit_loop.setup_data()
        if self._batches:
            total = trainer.estimated_stepping_batches
            schedulers = [config.scheduler for config in trainer.lr_scheduler_configs]
            self.elastic_loop = ElasticLoop(
                self._site, trainer.global_step, total, self._schedule(), schedulers
            )
            # A checkpoint counts an epoch that was cut short as complete, so use only its step.
            self._fit_loop.on_iteration_done()
            self._epoch_loop.restarting = False
            self._set_progress(trainer.global_step, in_epoch=False)
        self._original_run()

    def _set_progress(self, step: int, in_epoch: bool) -> None:
        fit = self._fit_loop
        loop = self._epoch_loop
        epoch, batch = _loaders.epoch_and_batch(step, self._batches_per_step, fit.max_batches)
        for tracker in fit.epoch_progress.total, fit.epoch_progress.current:
            _set_counts(tracker, epoch, in_epoch)
        _set_counts(loop.batch_progress.total, epoch * fit.max_batches + batch)
        _set_counts(loop.batch_progress.current, batch)
        _set_counts(loop.automatic_optimization.optim_progress.optimizer.step.total, step)
        loop._batches_that_stepped = step
        fit._data_fetcher.fetched = batch

    def _advance(self, fetcher: "_DataFetcher") -> None:
        trainer = self._trainer
        progress = self._epoch_loop.batch_progress
        assert self.elastic_loop is not None
        if progress.current.ready % self._batches_per_step == 0:
            step = self.elastic_loop.begin_step()
            if step is None:
                vars(trainer).update(should_stop=True)
                raise StopIteration
            must_seek = step != trainer.global_step or not self._has_sought
            self._has_sought = True
            self._set_progress(step, in_epoch=True)
            if must_seek:
                for batches in self._batches:
                    batches.seek(progress.total.ready)
        try:
            self._original_advance(fetcher)
        except StopIteration:
            refuse({"a hook that ends an epoch early, because epochs follow the step": True})
        if self._epoch_loop._should_accumulate():
            return
        if self.elastic_loop.should_stop(self._signals.has_pending):
            if not self._signals.run_pending():
                vars(trainer).update(should_stop=True)

    def averaged(self, evaluates: bool) -> contextlib.AbstractContextManager[None]:
        if self.elastic_loop is None:
            return contextlib.nullcontext()
        only_for_stop = False
        if evaluates and self._trainer.should_stop:
            # should_stop makes Lightning validate, so ask whether it would have done so anyway.
            vars(self._trainer).update(should_stop=False)
            only_for_stop = not self._epoch_loop._should_check_val_fx(self._fit_loop._data_fetcher)
            vars(self._trainer).update(should_stop=True)
        return self.elastic_loop.averaged(evaluates, only_for_stop)

    def close(self) -> None:
        vars(self._fit_loop).pop("run", None)
        vars(self._epoch_loop).pop("advance", None)
        for batches in self._batches:
            batches.close()
        if self.elastic_loop is not None:
            self.elastic_loop.leave(wait=self._trainer.received_sigterm)


class Strategy(DDPStrategy):
    """A Lightning strategy that trains with a Starling method, in place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and `fit` ends with it. A checkpoint holds
    that average, and each worker's own state is in the folder `starling_workers` beside it.
    SIGTERM and Slurm's signal to requeue take effect when all workers are after the same step.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Those of Lightning's DDPStrategy and of `starling.DataParallel`, such as `set`.
            `site`, `own_sampler`, `steps_per_epoch`, `equal_weights` and `idle_steps` are as for
            `starling.hf.Trainer`.
    """

    def __init__(self, method: _config.Config, **options: Any) -> None:
        _torch_internals.expect(_NEEDS, _TESTED)
        self._site = Site.from_options(options, has_epochs=True)
        self._site_loop: _SiteLoop | None = None  # during fit()
        super().__init__(method=method, **options)
        self._last_outputs: dict[str, Any] = {"loss": torch.zeros(())}  # for idle steps
        self._in_validation = contextlib.ExitStack()
        self._signals: _DeferredSignalHandlers | None = None

    @property
    def _connected_module(self) -> "LightningModule":
        assert self.lightning_module is not None
        return self.lightning_module

    def setup_environment(self) -> None:
        super().setup_environment()
        # setup() is too late: the module's setup hook runs first, and may ask for the batch count.
        if self._site:
            trainer = self._connected_module.trainer
            if trainer.state.fn == "fit":
                self._site_loop = _SiteLoop(trainer, self._site)

    def setup(self, trainer: "Trainer") -> None:
        super().setup(trainer)
        if self._site and self._site_loop:
            model = cast(DataParallel, self.model)
            self._site.attach(model)
            if getattr(self.precision_plugin, "scaler", None) is not None:  # It needs gradients.
                TrainingHandle(model).forbid_idle_steps()
            self._signals = _DeferredSignalHandlers(trainer, model)
            self._site_loop.patch_loops(self._signals)
        # If Lightning lacks one of _NEEDS, the user has been warned and its handlers stay in place.
        elif isinstance(self.model, DataParallel) and self.world_size > 1:
            has_local_steps = TrainingHandle(self.model).facts.every_steps > 1
            syncs = any(isinstance(one, torch.nn.SyncBatchNorm) for one in self.model.modules())
            if has_local_steps and syncs and self.is_global_zero:
                warn_of_option("sync_batchnorm=True")
            with contextlib.suppress(AttributeError):
                self._signals = _DeferredSignalHandlers(trainer, self.model)

    def _setup_model(self, model: torch.nn.Module) -> DataParallel:
        return DataParallel(model, device_ids=self.determine_ddp_device_ids(), **self._ddp_kwargs)

    def pre_backward(self, closure_loss: torch.Tensor) -> None:
        pass  # DDPStrategy would prepare DDP's reducer here.

    def process_dataloader(self, dataloader: object) -> object:
        if self._site_loop and self._connected_module.trainer.training:
            return self._site_loop.prepare_loader(cast(Iterable[object], dataloader))
        return dataloader

    def _averaged(self, evaluates: bool = False) -> contextlib.AbstractContextManager[object]:
        if self._site_loop:
            return self._site_loop.averaged(evaluates)
        if not isinstance(self.model, DataParallel):  # Only fit() wraps the model.
            return contextlib.nullcontext()
        trainer = self._connected_module.trainer
        is_in_mid_run = (
            TrainingHandle(self.model).is_auto
            and not trainer.should_stop
            and 0 < trainer.global_step < trainer.estimated_stepping_batches
        )
        return self.model.averaged(exact=not is_in_mid_run)

    def training_step(self, *arguments: Any, **options: Any) -> Any:
        elastic_loop = self._site_loop and self._site_loop.elastic_loop
        if not elastic_loop or not TrainingHandle(cast(DataParallel, self.model)).is_auto:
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

    def on_validation_end(self) -> None:
        self._in_validation.close()

    def on_train_end(self) -> None:
        if self._site_loop and self._site_loop.elastic_loop:
            self._site_loop.elastic_loop.finish()
        else:
            cast(DataParallel, self.model).average()

    def teardown(self) -> None:
        self._in_validation.close()
        site_loop = self._site_loop
        self._site_loop = None
        if site_loop is not None:
            site_loop.close()
        if self._signals is not None:
            self._signals.close()
            self._signals = None
        super().teardown()

    def lightning_module_state_dict(self) -> dict[str, Any]:
        with self._averaged():
            state = super().lightning_module_state_dict()
            state.update({k: v.clone() for k, v in state.items() if isinstance(v, torch.Tensor)})
        return state

    def save_checkpoint(
        self, checkpoint: dict[str, Any], filepath: "str | Path", storage_options: object = None
    ) -> None:
        super().save_checkpoint(checkpoint, filepath, storage_options)
        _worker_files.save(
            self.checkpoint_io, checkpoint, filepath, self.global_rank, storage_options
        )

    def load_checkpoint(
        self, checkpoint_path: "str | Path", *arguments: Any, **options: Any
    ) -> dict[str, Any]:
        load = super().load_checkpoint
        return _worker_files.load(
            lambda path: load(path, *arguments, **options),
            _resolve_hpc_checkpoint(checkpoint_path),
            self.global_rank,
        )

    def remove_checkpoint(self, filepath: "str | Path") -> None:
        super().remove_checkpoint(filepath)
        _worker_files.remove(self.checkpoint_io, filepath, self.global_rank)
