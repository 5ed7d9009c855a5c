"""Runs Lightning's fit loop at a site."""

import contextlib
from collections.abc import Callable, Iterable, Iterator
from inspect import signature
from typing import TYPE_CHECKING, Any

import torch

from starling._frameworks._lightning_model_selection import LightningModelSelection
from starling._frameworks._lightning_signals import DeferredSignalHandlers
from starling._frameworks.sites import _loaders
from starling._frameworks.sites._elastic_loop import ElasticLoop, refuse
from starling._frameworks.sites._site import Site

if TYPE_CHECKING:
    from lightning.pytorch import Trainer
    from lightning.pytorch.loops.fetchers import _DataFetcher


def _set_counts(tracker: object, completed: int, in_progress: bool = False) -> None:
    """Sets all counters of one of Lightning's progress trackers."""
    started = completed + 1 if in_progress else completed
    for name in vars(tracker):
        setattr(tracker, name, started if name in ("ready", "started") else completed)


class LightningSiteLoop:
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

    def patch_loops(self, signals: DeferredSignalHandlers) -> None:
        self._signals = signals
        self._original_run = self._fit_loop.run
        self._original_advance = self._epoch_loop.advance
        vars(self._fit_loop).update(run=self._run)
        vars(self._epoch_loop).update(advance=self._advance, _broadcast_sigterm_tensor=lambda: None)

    def prepare_loader(self, loader: Iterable[object]) -> object:
        batches, count = _loaders.for_trainer(
            loader,
            self._site,
            self._site.default_seed(torch.initial_seed()),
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
            step = trainer.global_step
            self._selection = LightningModelSelection(trainer, self._site)
            share = [*schedulers, self._selection]
            self.elastic_loop = ElasticLoop(
                self._site, step, total, self._schedule(), share, self._selection
            )
            self._skip_gradient_hooks(self.elastic_loop)
            if step < total:
                first = _loaders.first_batch(
                    step, self._batches_per_step, self._fit_loop.max_batches
                )
                for batches in self._batches:
                    batches.open_stream(self._site, first)
            # A checkpoint counts an epoch that was cut short as complete, so use only its step.
            self._fit_loop.on_iteration_done()
            self._epoch_loop.restarting = False
            self._set_progress(trainer.global_step, in_epoch=False)
        self._original_run()

    def _skip_gradient_hooks(self, elastic_loop: ElasticLoop) -> None:
        """Leaves out on_after_backward, on_before_optimizer_step and clipping in idle steps."""
        plugin = self._trainer.precision_plugin
        vars(plugin).update(
            post_backward=elastic_loop.unless_idle(
                plugin.post_backward, lambda loss, _: loss.detach()
            ),
            _after_closure=elastic_loop.unless_idle(plugin._after_closure, lambda *_: None),
        )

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

    def finish(self, load_weights: Callable[[str], None]) -> None:
        elastic_loop = self.elastic_loop
        assert elastic_loop is not None

        def share_best() -> None:
            self._selection.share_best_checkpoint(load_weights)
            elastic_loop.load_average()

        self._selection.vote(self._selection.has_callback_stopped())
        elastic_loop.finish(share_best)

    def close(self) -> None:
        vars(self._fit_loop).pop("run", None)
        vars(self._epoch_loop).pop("advance", None)
        for name in "post_backward", "_after_closure":
            vars(self._trainer.precision_plugin).pop(name, None)
        for batches in self._batches:
            batches.close()
        if self.elastic_loop is not None:
            self._selection.close()
            self.elastic_loop.leave(wait=self._trainer.received_sigterm)
