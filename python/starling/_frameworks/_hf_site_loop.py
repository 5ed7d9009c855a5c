"""Runs the epochs of Hugging Face's Trainer at a site."""

import contextlib
import functools
import math
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, cast

import torch
import transformers

from starling._frameworks._hf_model_selection import TrainerModelSelection
from starling._frameworks.sites import _loaders
from starling._frameworks.sites._elastic_loop import ElasticLoop, refuse
from starling._frameworks.sites._site import Site
from starling._loop._site_handle import property_of_tokenizer

if TYPE_CHECKING:
    from torch.utils.data import DataLoader

LAUNCH_ADVICE = (
    'start the script with torchrun, and on CPUs pass use_cpu=True and ddp_backend="gloo"'
)
NO_FOLDER = ""  # The Trainer begins in mid-epoch only if its checkpoint is not None.


class _StepJumpError(Exception):
    """Raised to break out of the Trainer's epoch when the site must continue at another step."""


class TrainerSiteLoop:
    """The Trainer's loop over epochs with site=, where a job may join a run at any step.

    It starts each epoch at the run's current step, as if the Trainer had resumed there.
    """

    def __init__(self, trainer: transformers.Trainer, site: Site) -> None:
        self._trainer = trainer
        self.site = site
        self.elastic_loop: ElasticLoop | None = None
        cause = "ignore_data_skip without own_sampler=True, because batches follow the step"
        refuse({cause: trainer.args.ignore_data_skip and not site.own_sampler})

    def _report_tokenizer(self) -> None:
        processor = self._trainer.processing_class or self._trainer.data_collator
        tokenizer = getattr(processor, "tokenizer", processor)
        with contextlib.suppress(AttributeError, NotImplementedError):  # It may have no vocabulary.
            self.site.report(property_of_tokenizer(tokenizer, is_required=True))

    def prepare_loader(self, loader: Iterable[object]) -> "DataLoader[Any]":
        args = self._trainer.args
        seed = args.seed if args.data_seed is None else args.data_seed
        self._batches_per_step = args.gradient_accumulation_steps
        self._batches, self._batches_per_epoch = _loaders.for_trainer(
            loader, self.site, seed, self._batches_per_step, args.max_steps
        )
        proxy = _loaders.loader_proxy(
            self._batches.loader, __len__=lambda _: self._batches_per_epoch
        )
        return cast("DataLoader[Any]", proxy)

    def _eval_schedule(self) -> tuple[int, float] | None:
        """Returns the interval and the delay of evaluations, in steps.

        Sites compare this value, so it must remain a plain tuple.
        """
        args = self._trainer.args
        steps_per_epoch = math.ceil(self._batches_per_epoch / self._batches_per_step)
        if args.eval_strategy == "epoch":
            return steps_per_epoch, float(args.eval_delay * steps_per_epoch)
        steps = self._trainer.state.eval_steps
        return (steps, float(args.eval_delay)) if args.eval_strategy == "steps" else None

    def averaged(self, evaluates: bool) -> contextlib.AbstractContextManager[None]:
        if self.elastic_loop is None:
            return contextlib.nullcontext()
        step = self._trainer.state.global_step
        schedule = self._eval_schedule()
        is_due = False
        if schedule is not None:
            interval, delay = schedule
            is_due = step % interval == 0 and step >= delay
        only_for_stop = self._trainer.control.should_training_stop and not is_due
        return self.elastic_loop.averaged(evaluates, only_for_stop)

    def _batches_until_jump(self, elastic_loop: ElasticLoop) -> Iterator[object]:
        while elastic_loop.begin_step() == self._trainer.state.global_step:
            yield next(self._batches.iterator)
        raise _StepJumpError

    def _skip_idle_passes(self, elastic_loop: ElasticLoop) -> None:
        """Wraps training_step() on the instance, so that a subclass's is skipped as a whole."""
        train = self._trainer.training_step
        # An idle step logs the last loss again. The Trainer replaces NaN by its running mean.
        loss = torch.full((), math.nan, device=self._trainer.args.device)

        @functools.wraps(train)
        def training_step(*arguments: Any, **options: Any) -> torch.Tensor:
            nonlocal loss
            if not elastic_loop.is_idle_step:
                loss = train(*arguments, **options)
            return loss

        vars(self._trainer).update(training_step=training_step)
        handler = self._trainer.callback_handler
        for event in "on_substep_end", "on_pre_optimizer_step", "on_optimizer_step":
            hook = getattr(handler, event)
            setattr(handler, event, elastic_loop.unless_idle(hook, self._unchanged_control))

    def _unchanged_control(self, *_: object, **__: object) -> transformers.TrainerControl:
        return self._trainer.control

    def run(self, run_epoch: Callable[..., object], epoch_arguments: dict[str, Any]) -> None:
        trainer = self._trainer
        state = self._trainer.state
        cause = f"a model that Accelerate has not put into DDP: {LAUNCH_ADVICE}"
        refuse({cause: not self.site.model})
        if trainer.accelerator.scaler is not None:  # It needs gradients.
            self.site.handle.forbid_idle_steps()
        self._report_tokenizer()
        selection = TrainerModelSelection(trainer, self.site)
        self.elastic_loop = ElasticLoop(
            self.site,
            state.global_step,
            state.max_steps,
            self._eval_schedule(),
            [trainer.lr_scheduler, selection],
            selection,
        )
        self._skip_idle_passes(self.elastic_loop)
        ignores_data_skip = trainer.args.ignore_data_skip
        trainer.args.ignore_data_skip = False  # The Trainer must still begin in mid-epoch.
        try:
            if state.global_step < state.max_steps:
                step = 0 if ignores_data_skip else state.global_step
                self._batches.open_stream(self.site, self._first_batch(step))
            self._run_epochs(self.elastic_loop, run_epoch, epoch_arguments)
            trainer.control.should_training_stop = True
            self.elastic_loop.finish(selection.share_best_model)
        finally:
            trainer.args.ignore_data_skip = ignores_data_skip
            self._batches.close()
            self.elastic_loop.leave()

    def _first_batch(self, step: int) -> int:
        return _loaders.first_batch(step, self._batches_per_step, self._batches_per_epoch)

    def _run_epochs(
        self,
        elastic_loop: ElasticLoop,
        run_epoch: Callable[..., object],
        epoch_arguments: dict[str, Any],
    ) -> None:
        trainer = self._trainer
        state = self._trainer.state
        checkpoint = epoch_arguments["resume_from_checkpoint"] or NO_FOLDER
        must_seek = True
        while True:
            step = elastic_loop.begin_step()
            if step is None:
                return
            epoch, batch = _loaders.epoch_and_batch(
                step, self._batches_per_step, self._batches_per_epoch
            )
            skipped = step - state.global_step
            if skipped or must_seek:
                self._batches.seek(self._first_batch(step))
            trainer._globalstep_last_logged += skipped  # Mean losses are over the steps made here.
            trainer._initial_global_step += skipped
            state.__dict__.update(global_step=step, epoch=epoch + batch / self._batches_per_epoch)
            epoch_arguments.update(
                epoch=epoch,
                epochs_trained=epoch,
                steps_trained_in_current_epoch=batch,
                resume_from_checkpoint=checkpoint,
                train_dataloader=self._batches_until_jump(elastic_loop),
            )
            checkpoint = NO_FOLDER
            must_seek = False
            with contextlib.suppress(_StepJumpError):
                run_epoch(**epoch_arguments)
                if trainer.control.should_training_stop:
                    return
                trainer.callback_handler.on_epoch_begin(trainer.args, state, trainer.control)
