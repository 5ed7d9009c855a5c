"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
import re
import signal
from collections.abc import Iterator
from inspect import signature
from typing import TYPE_CHECKING, Any, cast

import torch

from starling import _config, _torch_internals, _worker_files
from starling._loop._data_parallel import DataParallel
from starling._sites import _loaders
from starling._sites._elastic_loop import ElasticLoop, refuse
from starling._sites._site import Site

if TYPE_CHECKING:
    from lightning.pytorch import LightningModule

try:
    from lightning.pytorch.strategies import DDPStrategy
except ImportError:
    if not TYPE_CHECKING:  # It is the same code under another name.
        from pytorch_lightning.strategies import DDPStrategy

_TESTED = "lightning 2.6"
_TRAINER = DDPStrategy.__module__.partition(".strategies")[0]
_CONNECTOR = f"{_TRAINER}.trainer.connectors.signal_connector:_SignalConnector"
_LOOP = f"{_TRAINER}.loops.training_epoch_loop:_TrainingEpochLoop"
_TORN = "a signal may find the workers in different steps"
_NEEDS = [
    (f"{_TRAINER}:Trainer.__init__", "_signal_connector", _TORN),
    (_CONNECTOR, "_sigterm_notifier_fn _slurm_sigusr_handler_fn", _TORN),
    (_LOOP, "_broadcast_sigterm_tensor", _TORN),
    (_LOOP, "advance _should_accumulate _should_check_val_fx", "site= will fail"),
    (f"{_LOOP}.__init__", "_batches_that_stepped", "a site that joins logs at the wrong steps"),
    (f"{_TRAINER}.loops.fit_loop:_FitLoop.__init__", "_data_fetcher", "site= will fail"),
    (f"{DDPStrategy.__module__}:DDPStrategy", "_setup_model", "plain DDP will refuse the method"),
    (f"{DDPStrategy.__module__}:DDPStrategy.__init__", "_ddp_kwargs", "training will fail"),
]


def _meant(path: Any) -> Any:
    """Lightning takes a file hpc_ckpt_1.ckpt.worker2 of release 36e5f7e9 for hpc_ckpt_12.ckpt."""
    folder, name = os.path.split(str(path))
    if not (asked := re.fullmatch(r"hpc_ckpt_(\d+)\.ckpt", name)):
        return path
    system, inside = _worker_files.located(path)
    names = [os.path.basename(one) for one in system.glob(os.path.dirname(inside) + "/hpc_ckpt_*")]
    versions = {one: int("0" + re.sub(r"\D", "", one)) for one in names}
    whole = [one for one in names if one.endswith(".ckpt")]
    if name in whole or not whole or int(asked[1]) != max(versions.values()):
        return path
    return os.path.join(folder, max(whole, key=versions.__getitem__))


class _DeferredSignalHandlers:
    """Puts off Lightning's handlers until all workers are after the same step.

    It takes the place of Lightning's check for SIGTERM, which is a collective before each batch.
    """

    def __init__(self, trainer: Any, model: DataParallel) -> None:
        self._trainer, self._model = trainer, model
        self._connector, self._loop = trainer._signal_connector, trainer.fit_loop.epoch_loop
        self._requeue = self._connector._slurm_sigusr_handler_fn
        self._terminate = self._loop._broadcast_sigterm_tensor
        self._seen: set[str] = set()
        self._connector._sigterm_notifier_fn = lambda *_: self._seen.add("terminate")
        self._connector._slurm_sigusr_handler_fn = lambda *_: self._seen.add("requeue")
        self._loop._broadcast_sigterm_tensor = self._before_batch

    def _anywhere(self, what: str) -> bool:
        return self._trainer.strategy.reduce_boolean_decision(what in self._seen, all=False)

    def _before_batch(self) -> None:
        trainer = self._trainer
        if self._loop.batch_progress.current.ready % trainer.accumulate_grad_batches:
            return
        if self._model.should_stop(self.has_any()):
            self.act()

    def has_any(self) -> bool:
        return bool(self._seen)

    def act(self) -> bool:
        """Returns whether a signal was the cause of the stop."""
        trainer = self._trainer
        if requeues := self._anywhere("requeue"):  # Training goes on until Slurm ends it.
            number = getattr(trainer.strategy.cluster_environment, "requeue_signal", signal.SIGUSR1)
            self._requeue(number, None)
            self._seen.discard("requeue")
        if self._anywhere("terminate"):
            self._connector.received_sigterm = True
            self._terminate()
        return requeues

    def close(self) -> None:
        self._connector.received_sigterm |= "terminate" in self._seen
        del self._connector._sigterm_notifier_fn, self._connector._slurm_sigusr_handler_fn
        del self._loop._broadcast_sigterm_tensor


def _set_counts(tracker: Any, count: int, begun: int = 0) -> None:
    for name in vars(tracker):
        setattr(tracker, name, count + begun * (name in ("ready", "started")))


class _SiteLoop:
    """Sets the counters of Lightning's loops to wherever the run is, before each step."""

    def __init__(self, trainer: Any, site: Site) -> None:
        self._trainer, self._site, self._per_step = trainer, site, trainer.accumulate_grad_batches
        self._fit, self._loop = trainer.fit_loop, trainer.fit_loop.epoch_loop
        self._batches: list[_loaders.SeekableBatches] = []
        self._has_sought = False
        self.elastic_loop: ElasticLoop | None = None
        module, kinds = trainer.lightning_module, {type(one).__name__ for one in trainer.callbacks}
        unknown = {
            "manual optimization": not module.automatic_optimization,
            "dataloader_iter": "dataloader_iter" in signature(module.training_step).parameters,
            "GradientAccumulationScheduler": "GradientAccumulationScheduler" in kinds,
            "reload_dataloaders_every_n_epochs": trainer.reload_dataloaders_every_n_epochs,
        }
        refuse({f"{k}, under which a step's batches are unknown": v for k, v in unknown.items()})
        refuse({"a second fit(); make a new Trainer, and resume from a checkpoint": site.model})

    def take_over(self, signals: _DeferredSignalHandlers) -> None:
        self._signals, self._plain = signals, (self._fit.run, self._loop.advance)
        vars(self._fit).update(run=self._run)
        vars(self._loop).update(advance=self._advance, _broadcast_sigterm_tensor=lambda: None)

    def batches_of(self, loader: Any) -> Any:
        batches, count = _loaders.for_trainer(
            loader, self._site, torch.initial_seed(), self._per_step, self._trainer.max_steps
        )
        self._batches.append(batches)

        def following(_: Any) -> Iterator[Any]:
            while True:
                yield next(batches.following)

        return _loaders.loader_proxy(batches.loader, __len__=lambda _: count, __iter__=following)

    def _events(self) -> tuple[Any, ...]:
        """Returns what decides the steps of validations and of epochs' schedulers."""
        trainer, per_step, batches = self._trainer, self._per_step, self._fit.max_batches
        by_epoch = any(one.interval == "epoch" for one in trainer.lr_scheduler_configs)
        validations = None
        if trainer.enable_validation:
            every, epochs = trainer.val_check_batch, trainer.check_val_every_n_epoch
            refuse({"a val_check_interval in time, because sites validate together": not every})
            validations = every / per_step, epochs
            by_epoch |= bool(epochs or batches % per_step)
        return validations, by_epoch and batches / per_step

    def _run(self) -> None:
        trainer, fit = self._trainer, self._fit
        fit.setup_data()
        if self._batches:
            steps = trainer.global_step, trainer.estimated_stepping_batches
            share = [one.scheduler for one in trainer.lr_scheduler_configs]
            self.elastic_loop = ElasticLoop(self._site, *steps, self._events(), share)
            # A checkpoint counts an epoch that was cut short as complete, so only its step holds.
            fit.on_iteration_done()
            self._loop.restarting = False
            self._count_from(trainer.global_step, in_epoch=False)
        self._plain[0]()

    def _count_from(self, step: int, in_epoch: bool) -> None:
        fit, loop = self._fit, self._loop
        epoch, batch = _loaders.place_of(step, self._per_step, fit.max_batches)
        for tracker in fit.epoch_progress.total, fit.epoch_progress.current:
            _set_counts(tracker, epoch, in_epoch)
        _set_counts(loop.batch_progress.total, epoch * fit.max_batches + batch)
        _set_counts(loop.batch_progress.current, batch)
        _set_counts(loop.automatic_optimization.optim_progress.optimizer.step.total, step)
        loop._batches_that_stepped, fit._data_fetcher.fetched = step, batch

    def _advance(self, fetcher: Any) -> None:
        trainer, progress = self._trainer, self._loop.batch_progress
        assert self.elastic_loop is not None
        if progress.current.ready % self._per_step == 0:
            if (step := self.elastic_loop.begin_step()) is None:
                vars(trainer).update(should_stop=True)
                raise StopIteration
            seeks, self._has_sought = step != trainer.global_step or not self._has_sought, True
            self._count_from(step, in_epoch=True)
            for batches in self._batches if seeks else ():
                batches.seek(progress.total.ready)
        try:
            self._plain[1](fetcher)
        except StopIteration:
            refuse({"a hook that ends an epoch early, because epochs follow the step": True})
        if not self._loop._should_accumulate() and self.elastic_loop.should_stop(
            self._signals.has_any
        ):
            if not self._signals.act():
                vars(trainer).update(should_stop=True)

    def averaged(self, evaluates: bool) -> contextlib.AbstractContextManager[None]:
        if self.elastic_loop is None:
            return contextlib.nullcontext()
        is_alone = False
        if evaluates and self._trainer.should_stop:  # which makes Lightning validate
            vars(self._trainer).update(should_stop=False)
            is_alone = not self._loop._should_check_val_fx(self._fit._data_fetcher)
            vars(self._trainer).update(should_stop=True)
        return self.elastic_loop.averaged(evaluates, is_alone)

    def close(self) -> None:
        vars(self._fit).pop("run", None)
        vars(self._loop).pop("advance", None)
        for batches in self._batches:
            batches.close()
        if self.elastic_loop is not None:
            self.elastic_loop.leave(is_whole=self._trainer.received_sigterm)


class Strategy(DDPStrategy):
    """Takes the place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and `fit` ends with it. A checkpoint holds
    that average, and each worker's own state is in the folder `starling_workers` beside it.
    SIGTERM and Slurm's signal to requeue take effect when all workers are after the same step.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Those of Lightning's DDPStrategy and of `starling.DataParallel`, such as `set`.
            `site`, `own_sampler` and `steps_per_epoch` are as for `starling.hf.Trainer`.
    """

    def __init__(self, method: _config.Config, **options: Any) -> None:
        _torch_internals.expect(_NEEDS, _TESTED)
        self._site = Site.of(options, has_epochs=True)
        self._site_loop: _SiteLoop | None = None  # during fit()
        super().__init__(method=method, **options)
        self._in_validation = contextlib.ExitStack()
        self._signals: _DeferredSignalHandlers | None = None

    @property
    def _connected_module(self) -> "LightningModule":
        assert self.lightning_module is not None
        return self.lightning_module

    def setup_environment(self) -> None:
        super().setup_environment()
        # Not in setup(), before which the script's own may ask for the number of batches.
        if self._site and (trainer := self._connected_module.trainer).state.fn == "fit":
            self._site_loop = _SiteLoop(trainer, self._site)

    def setup(self, trainer: Any) -> None:
        super().setup(trainer)
        if self._site and self._site_loop:
            model = cast(DataParallel, self.model)
            self._site.attach(model)
            self._signals = _DeferredSignalHandlers(trainer, model)
            self._site_loop.take_over(self._signals)
        # Where a name is missing, a warning has said so, and Lightning's handlers stay as they are.
        elif isinstance(self.model, DataParallel) and self.world_size > 1:
            with contextlib.suppress(AttributeError):
                self._signals = _DeferredSignalHandlers(trainer, self.model)

    def _setup_model(self, model: torch.nn.Module) -> DataParallel:
        return DataParallel(model, device_ids=self.determine_ddp_device_ids(), **self._ddp_kwargs)

    def pre_backward(self, closure_loss: torch.Tensor) -> None:
        pass  # That of DDPStrategy prepares DDP's reducer.

    def process_dataloader(self, dataloader: Any) -> Any:
        if self._site_loop and self._connected_module.trainer.training:
            return self._site_loop.batches_of(dataloader)
        return dataloader

    def _averaged(self, evaluates: bool = False) -> contextlib.AbstractContextManager[Any]:
        if self._site_loop:
            return self._site_loop.averaged(evaluates)
        if isinstance(self.model, DataParallel):  # Only fit() wraps the model.
            return self.model.averaged()
        return contextlib.nullcontext()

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
        site_loop, self._site_loop = self._site_loop, None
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
        self, checkpoint: dict[str, Any], filepath: Any, storage_options: Any = None
    ) -> None:
        super().save_checkpoint(checkpoint, filepath, storage_options)
        io = self.checkpoint_io
        _worker_files.save(io, checkpoint, filepath, self.global_rank, storage_options)

    def load_checkpoint(self, checkpoint_path: Any, *arguments: Any, **options: Any) -> Any:
        plain = super().load_checkpoint
        return _worker_files.load(
            lambda path: plain(path, *arguments, **options),
            _meant(checkpoint_path),
            self.global_rank,
        )

    def remove_checkpoint(self, filepath: Any) -> None:
        super().remove_checkpoint(filepath)
        _worker_files.remove(self.checkpoint_io, filepath, self.global_rank)
