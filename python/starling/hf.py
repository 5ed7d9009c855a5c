"""Hugging Face's Trainer, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import functools
import os
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeVar, cast

import torch
import transformers
from transformers.trainer_utils import get_last_checkpoint

from starling._base import _config, _loader_workers, _torch_internals
from starling._base._errors import ConfigError
from starling._comm._node_group import group_of_node
from starling._comm._script_collectives import leave_to_adapter, warn_of_option
from starling._frameworks import _accelerate_fsdp, _hf_checkpoints, _worker_files
from starling._frameworks._accelerator import averaged_for, in_place_of_ddp, warn_if_dispatched
from starling._frameworks._callback_edits import EditGuard, FinalEdits
from starling._frameworks._hf_checkpoint_choice import CheckpointChoice
from starling._frameworks._hf_site_loop import LAUNCH_ADVICE, NO_FOLDER, TrainerSiteLoop
from starling._frameworks._shard_files import ShardFiles, plain_optimizers
from starling._frameworks.sites._elastic_loop import refuse
from starling._frameworks.sites._site import Site
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import (
    TrainingHandle,
    declare_timeout,
    shard_group_of,
    unwrapped_optimizer,
)
from starling._loop._optimizer import Optimizer
from starling._method.plan._frozen_properties import pretrained_weights
from starling._method.plan._options import full_name
from starling._method.plan._regimes import QUANTIZED

if TYPE_CHECKING:
    from torch.utils.data import DataLoader
    from transformers import TrainerControl, TrainerState, TrainingArguments
    from transformers.trainer_jit_checkpoint import CheckpointManager
    from transformers.trainer_utils import PredictionOutput, TrainOutput

_T = TypeVar("_T")
_TESTED = "transformers 5.27"
_UNSYNCED_SIGNAL = "SIGTERM may find the workers in different steps"
_NEEDS = [
    ("transformers:Trainer", "_save_optimizer_and_scheduler", "checkpoints lack workers' states"),
    ("transformers:Trainer", "_load_optimizer_and_scheduler", "a resume is not exact"),
    ("transformers:Trainer", "_load_best_model", "the best model may be averaged with others"),
    ("transformers:Trainer", "create_accelerator_and_postprocess", "training will fail"),
    ("transformers:Trainer", "_save_checkpoint", "enable_jit_checkpoint will fail"),
    ("transformers:Trainer", "_maybe_log_save_evaluate", "on_save sees one worker's model"),
    (
        "transformers.trainer_jit_checkpoint:JITCheckpointCallback.__init__",
        "jit_manager",
        _UNSYNCED_SIGNAL,
    ),
    ("accelerate:Accelerator", "prepare_model no_sync", "training will fail"),
]
_FSDP_NEEDS = [("accelerate:Accelerator", "_prepare_fsdp2", "FSDP2")]
_SITE_NEEDS = [
    ("transformers:Trainer", "_run_epoch _load_rng_state get_resumed_dataloader", "site="),
    (
        "transformers:Trainer._inner_training_loop",
        "_globalstep_last_logged _initial_global_step",
        "site=",
    ),
]
_SITE_EXPECTS = [
    (
        "transformers:PreTrainedModel._initialize_missing_keys",
        "_is_hf_initialized",
        "sites with a base model's random weights may be refused",
    ),
    ("accelerate:Accelerator.prepare_model", "_is_accelerate_prepared", "site= may be refused"),
]


def _warn_of_options_that_synchronize(trainer: "Trainer") -> None:
    leave_to_adapter("_maybe_log_save_evaluate", "_track_num_input_tokens")
    args = trainer.args
    handle = TrainingHandle(trainer._running())
    if not handle.has_local_steps or handle.facts.workers == 1 or args.process_index > 0:
        return
    options = {
        "logging_steps=1": args.logging_strategy == "steps" and trainer.state.logging_steps == 1,
        "eval_steps=1": args.eval_strategy == "steps" and trainer.state.eval_steps == 1,
        "save_steps=1": args.save_strategy == "steps" and trainer.state.save_steps == 1,
        "include_num_input_tokens_seen": args.include_num_input_tokens_seen not in ("no", False),
    }
    for option, is_set in options.items():
        if is_set:
            warn_of_option(option)


def _unsaved_weights(model: torch.nn.Module) -> frozenset[str]:
    """Names the weights that come from the base model's files when a saved adapter is loaded."""
    # The Trainer saves all weights of a module that merely contains a PEFT model.
    if not (hasattr(model, "peft_config") and hasattr(model, "save_pretrained")):
        return frozenset()
    return pretrained_weights(model)


class _StarlingCallback(transformers.TrainerCallback):
    """A TrainerCallback that stops all workers in one step, and averages them at the end.

    It is a callback because a subclass of the Trainer cannot override these calls.
    """

    def __init__(self, trainer: "Trainer") -> None:
        self._trainer = trainer

    def on_train_begin(self, *_: object, train_dataloader: object = None, **__: object) -> None:
        trainer = self._trainer
        if trainer._site_loop is None:
            warn_if_dispatched(trainer.accelerator, train_dataloader, [trainer._running()])
            _warn_of_options_that_synchronize(trainer)
        for callback in trainer.callback_handler.callbacks:
            # enable_jit_checkpoint's callback would save whenever its own process sees the signal.
            if (manager := getattr(callback, "jit_manager", None)) is not None:
                callback.on_step_end = functools.partial(self._save_on_signal, manager)
                for event in "on_step_begin", "on_pre_optimizer_step", "on_epoch_end":
                    setattr(callback, event, lambda *_, **__: None)

    def _save_on_signal(
        self,
        manager: "CheckpointManager",
        args: "TrainingArguments",
        state: "TrainerState",
        control: "TrainerControl",
        **_: object,
    ) -> None:
        trainer = self._trainer
        stopper = trainer._site_loop.elastic_loop if trainer._site_loop else trainer._running()
        if not (stopper and stopper.should_stop(lambda: manager.is_checkpoint_requested)):
            return
        # An evaluation of this step may find the best model, which must then be saved as such.
        control.should_save &= control.should_evaluate and args.load_best_model_at_end
        control.should_training_stop = True
        # The manager marks the folder as incomplete, and processes would race to remove that mark.
        if args.should_save:
            manager.execute_jit_checkpoint()
        else:
            trainer._save_checkpoint(trainer.model, trial=None)
        trainer.accelerator.wait_for_everyone()
        manager.is_checkpoint_requested = False

    def on_step_end(
        self,
        args: "TrainingArguments",
        state: "TrainerState",
        control: "TrainerControl",
        **_: object,
    ) -> None:
        site_loop = self._trainer._site_loop
        if state.global_step >= state.max_steps:
            TrainingHandle(self._trainer._running()).end_with_average()
        if not site_loop or not site_loop.elastic_loop or args.enable_jit_checkpoint:
            return
        # A callback or another site may have requested the stop.
        if site_loop.elastic_loop.should_stop(requested=False):
            control.should_save = args.save_strategy != "no"
            control.should_training_stop = True

    def on_evaluate(self, *_: object, **__: object) -> None:
        self._trainer._edit_guard.after_evaluation()

    def on_train_end(self, *_: object, **__: object) -> None:
        run = self._trainer.starling
        if run is None:
            return
        is_site = self._trainer._site_loop is not None
        if not is_site:
            run.average()
        self._trainer._final_edits = FinalEdits(run, is_site)


class Trainer(transformers.Trainer):
    """A `transformers.Trainer` that trains with one of Starling's methods.

    It takes the arguments of its base class, and those below. Start it with torchrun.

    During training `evaluate`, `predict` and `save_model` use the average of the workers' models.
    A checkpoint holds that average, and a file with each worker's own state. The last update ends
    with the average in every worker.

    With FSDP2 and without `site`, the `dp_replicate_size` of the parallelism_config counts workers.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        set: Overrides by path, such as `{"mixing.every_steps": 100}`.
        group: "node" makes a worker of each node, with DDP inside. "process" makes one of each
            process, which is the default, except that `method="auto"` chooses its workers.
        site: A folder of `starling sites`. The job is then one worker, with DDP or FSDP2 inside.
            Its checkpoints hold the average only in steps that evaluate, and at the end.
        run_name: As for `starling.Optimizer`.
        offload: As for `starling.Optimizer`.
        lanes: As for `starling.Optimizer`.
        closing_report: As for `starling.Optimizer`.
        own_sampler: Keeps the Trainer's order of examples at a site, as for private data.
        equal_weights: With `site`, gives all sites the same weight in an outer step. By default
            they weigh by their examples, unless the script calls `add_tokens`.
        split_epochs: With `site`, makes an epoch one pass of all sites together over data that they
            share, as under DDP. True suits sites with equally many examples per step. Otherwise
            list those in the sites' order, such as `[64, 32]`.
        idle_steps: With `site` and `method="auto"`, lets this site skip the forward and backward
            passes of some steps if it is slower than the others.
            It is on by default, except with `own_sampler` or `split_epochs`. That default refuses
            sites whose datasets differ in length.
        steps_per_epoch: With `site`, the length of an epoch, for sites whose own would differ.
        own_metrics: With `site`, leaves early stopping and the best model to each site.
        check_base_model: With `site` and a PEFT model, refuses a site whose pretrained weights
            differ from the others' or from those of its checkpoint. With False it only warns.

    Attributes:
        starling: The `starling.Optimizer`, or with `site`, `group` or `method="auto"` the
            `starling.DataParallel`, once training has begun.
    """

    model: torch.nn.Module
    optimizer: Any
    starling: Optimizer | DataParallel | None = None
    _site_loop: TrainerSiteLoop | None = None
    _wraps_model = False  # in DataParallel, where the hook or a DDP inside a worker runs
    _averages_tokens = False  # over the processes that average their gradients
    _until_saved: contextlib.ExitStack | None = None  # It spans a checkpoint and its callbacks.
    _final_edits: FinalEdits | None = None
    _checkpoint_choice: CheckpointChoice | None = None

    def __init__(
        self,
        *arguments: Any,
        method: _config.Config,
        set: _config.Overrides | None = None,
        group: Literal["node", "process"] | None = None,
        site: str | os.PathLike[str] | None = None,
        run_name: str | None = None,
        offload: bool | None = None,
        lanes: int | str | None = None,
        closing_report: bool = True,
        own_sampler: bool = False,
        steps_per_epoch: int | None = None,
        split_epochs: bool | Sequence[int] | None = None,
        equal_weights: bool = False,
        idle_steps: bool | None = None,
        own_metrics: bool = False,
        check_base_model: bool = True,
        **options: Any,
    ) -> None:
        super().__init__(*arguments, **options)
        starling_options = {
            "set": set,
            "group": group,
            "site": site,
            "run_name": run_name,
            "offload": offload,
            "lanes": lanes,
            "closing_report": closing_report,
            "own_sampler": own_sampler,
            "equal_weights": equal_weights,
            "idle_steps": idle_steps,
            "steps_per_epoch": steps_per_epoch,
            "split_epochs": split_epochs,
            "own_metrics": own_metrics,
            "check_base_model": check_base_model,
        }
        self._configure_method(method, starling_options)

    def _configure_method(self, method: _config.Config, options: dict[str, Any]) -> None:
        method = full_name(method)
        self._method = method
        self._options = options
        self._edit_guard = EditGuard("on_evaluate or on_save", instead="on_step_end")
        _torch_internals.expect(_NEEDS, _TESTED)
        checks_base_model = options.pop("check_base_model", True)
        if not isinstance(checks_base_model, bool):
            raise ConfigError(f"check_base_model is True or False, not {checks_base_model!r}")
        site = Site.from_options(options, has_epochs=True)
        _loader_workers.protect()
        declare_timeout(self.args.ddp_timeout)
        if site:
            _torch_internals.require(_SITE_NEEDS, _TESTED)
            _torch_internals.expect(_SITE_EXPECTS, _TESTED)
            self._site_loop = TrainerSiteLoop(self, site)
            # FSDP2 has not replaced the parameters yet.
            model = self.accelerator.unwrap_model(self.model, keep_torch_compile=False)
            site.set_unsaved_weights(_unsaved_weights(model) if checks_base_model else frozenset())
        self._refuse_unsupported()
        # These methods begin as DDP, unless the script names its workers.
        begins_as_ddp = method in ("auto", QUANTIZED) and not options.get("group")
        self._wraps_model = site is not None or (begins_as_ddp and self.args.world_size > 1)
        if options.get("group") == "node" and not site:
            self._group_by_node()
        self.callback_handler.callbacks.insert(0, _StarlingCallback(self))

    def _group_by_node(self) -> None:
        if self.is_fsdp_enabled:
            raise ConfigError(
                'with FSDP2, leave out group="node", and set the dp_replicate_size of the '
                "parallelism_config to the number of nodes"
            )
        self._wraps_model = group_of_node(self.args.device).size() > 1

    def _refuse_unsupported(self) -> None:
        _accelerate_fsdp.check(self.accelerator, is_site=self._site_loop is not None)
        if self.is_fsdp_enabled:
            _torch_internals.require(_FSDP_NEEDS, "accelerate 1.16")
        unsupported = {
            "auto_find_batch_size": self.args.auto_find_batch_size,
            "a model that is sharded over processes already; leave that to fsdp=True": any(
                hasattr(parameter, "to_local") for parameter in self.model.parameters()
            ),
        }
        for feature, is_on in unsupported.items():
            if is_on:
                raise ConfigError(f"starling.hf.Trainer does not support {feature}")
        if self.args.world_size == 1 and not torch.distributed.is_initialized():
            missing = "a process group" if self._site_loop else "several processes"
            raise ConfigError(f"starling.hf.Trainer needs {missing}: {LAUNCH_ADVICE}")

    def create_accelerator_and_postprocess(self) -> None:
        super().create_accelerator_and_postprocess()
        self._bypass_ddp()

    def _wrap(self, prepare_model: Callable[..., torch.nn.Module]) -> torch.nn.Module:
        wrappers: list[DataParallel] = []
        # After an evaluate() or another Trainer, Accelerate would return the model as it is.
        if self.model.__dict__.pop("_is_accelerate_prepared", False):
            self.accelerator.unwrap_model(self.model, keep_fp32_wrapper=False)
        with in_place_of_ddp(wrappers, method=self._method, **self._options):
            model = prepare_model(self.model, device_placement=False)
        if wrappers and self._site_loop:
            self.starling = wrappers[0]
            self._site_loop.site.attach(wrappers[0])
        elif wrappers:
            self._start(wrappers[0])
        return model

    def _start(self, run: Optimizer | DataParallel) -> None:
        """Trains with `run` in one job."""
        TrainingHandle(run).use_loop_of_framework()
        self.starling = run
        self._averages_tokens |= self.args.average_tokens_across_devices
        if not TrainingHandle(run).facts.workers_are_equal:
            self.args.average_tokens_across_devices = False

    def _start_after_sharding(self) -> None:
        """Starts the method after FSDP2, which replaces the optimizer's parameters."""
        accelerator = self.accelerator

        def prepare(*objects: object) -> object:
            is_site = self._site_loop is not None
            with _accelerate_fsdp.sharding_inside_workers(accelerator, is_site):
                prepared = type(accelerator)._prepare_fsdp2(accelerator, *objects)
            if not any(one is self.optimizer for one in objects):
                return prepared
            group = _accelerate_fsdp.worker_group(accelerator, is_site)
            self._options["group"] = group if self._wraps_model else shard_group_of(self.model)[0]
            if self._site_loop:
                self.starling = DataParallel(self.model, method=self._method, **self._options)
                self._site_loop.site.attach(self.starling)
            elif self._wraps_model:
                self._start(DataParallel(self.model, method=self._method, **self._options))
            self._optimizer()
            return prepared

        accelerator._prepare_fsdp2 = prepare

    def _bypass_ddp(self) -> None:
        if _accelerate_fsdp.is_on(self.accelerator):
            self._start_after_sharding()
            return
        original_prepare = self.accelerator.prepare_model
        original_no_sync = self.accelerator.no_sync

        # evaluation_mode is the only way to keep Accelerate from wrapping a model in DDP.
        def prepare_model(
            model: torch.nn.Module,
            device_placement: bool | None = None,
            evaluation_mode: bool = False,
            **_: object,
        ) -> torch.nn.Module:
            if self._wraps_model and model is self.model and not evaluation_mode:
                return self._wrap(original_prepare)
            placement = False if model is self.model else device_placement
            return original_prepare(model, device_placement=placement, evaluation_mode=True)

        self.accelerator.prepare_model = prepare_model
        self.accelerator.no_sync = lambda model: (
            original_no_sync(model) if self._wraps_model else self._optimizer().no_sync()
        )

    def _running(self) -> Any:
        """Returns the wrapper that runs the method."""
        return self.starling if self._wraps_model else self._optimizer()

    def _optimizer(self) -> Any:
        """Returns Starling's wrapper of the Trainer's optimizer, unless the model has one."""
        optimizer = self.starling
        inner = unwrapped_optimizer(self.optimizer)
        if self._wraps_model:
            return inner
        if optimizer is not None and (
            inner is optimizer or inner is TrainingHandle(optimizer).inner_optimizer
        ):
            return optimizer
        if optimizer is not None:
            optimizer.close()
        optimizer = Optimizer(self.model, self._method, inner, **self._options)
        self._start(optimizer)
        if self.optimizer is inner:
            self.optimizer = optimizer
        return optimizer

    def get_batch_samples(self, *arguments: Any, **options: Any) -> Any:
        # Counting the tokens of all workers would make them wait for each other in every step.
        group = None
        if self._averages_tokens and self.starling is not None:
            group = TrainingHandle(self.starling).gradient_group()
            self.args.average_tokens_across_devices = group is torch.distributed.group.WORLD
        batches, tokens = super().get_batch_samples(*arguments, **options)
        if group is not None and tokens is not None and not self.args.average_tokens_across_devices:
            total = torch.as_tensor(tokens, device=self.args.device)
            torch.distributed.all_reduce(total, group=group)
            tokens = total / group.size()  # FSDP2 and DDP divide the gradient by as many.
        return batches, tokens

    def create_optimizer(self, *arguments: Any, **options: Any) -> torch.optim.Optimizer:
        # A second train() keeps the optimizer, unless it has a new model.
        if self.starling is None or self.optimizer is None:
            super().create_optimizer(*arguments, **options)
            if not self.is_fsdp_enabled:
                self._optimizer()
        return self.optimizer

    def train(self, *arguments: Any, **options: Any) -> "TrainOutput":
        cause = "a second train(); make a new Trainer, and resume from a checkpoint"
        refuse({cause: self._site_loop and self.starling})
        if self._site_loop and arguments:
            arguments = self._complete(arguments[0]), *arguments[1:]
        elif self._site_loop and "resume_from_checkpoint" in options:
            options["resume_from_checkpoint"] = self._complete(options["resume_from_checkpoint"])
        self._final_edits = None
        output = super().train(*arguments, **options)
        if self._final_edits is not None:
            self._final_edits.reconcile()
        return output

    def _complete(self, checkpoint: object) -> object:
        if checkpoint is True:
            checkpoint = get_last_checkpoint(self.args.output_dir) or checkpoint
        if isinstance(checkpoint, str | os.PathLike):
            self._checkpoint_choice = CheckpointChoice(checkpoint)
            return self._checkpoint_choice.usable
        return checkpoint

    def set_initial_training_values(
        self, args: "TrainingArguments", dataloader: "DataLoader[Any]", *more: Any
    ) -> Any:
        loader = self._site_loop.prepare_loader(dataloader) if self._site_loop else dataloader
        return super().set_initial_training_values(args, loader, *more)

    def _run_epoch(self, *arguments: Any, **epoch_arguments: Any) -> Any:
        run_epoch = functools.partial(super()._run_epoch, *arguments)
        if not self._site_loop:
            return run_epoch(**epoch_arguments)
        self._site_loop.run(run_epoch, epoch_arguments)
        return None

    def get_resumed_dataloader(
        self, dataloader: "DataLoader[Any]", num_batches: int
    ) -> "DataLoader[Any]":
        if self._site_loop:
            return dataloader
        return super().get_resumed_dataloader(dataloader, num_batches)

    def _load_rng_state(self, checkpoint: str | None) -> None:
        super()._load_rng_state(None if checkpoint == NO_FOLDER else checkpoint)

    def _averaged(self, call: str) -> contextlib.AbstractContextManager[None]:
        evaluates = call != "save_model"
        if self.starling is None:
            return contextlib.nullcontext()
        # A schedule-free optimizer moves the weights in eval(), which the Trainer would call only
        # inside the average, and moves them back in the next step.
        if evaluates and callable(getattr(self.optimizer, "eval", None)):
            self.optimizer.eval()
        if self._site_loop:
            averaged = self._site_loop.averaged(evaluates)
        else:
            is_final = self.control.should_training_stop
            averaged = averaged_for(f"trainer.{call}()", [self.starling], evaluates, is_final)
        return self._edit_guard.around(self.starling, averaged)

    def log(self, logs: dict[str, float], *arguments: Any, **options: Any) -> None:
        if self.starling is not None and "loss" in logs:
            logs.update(TrainingHandle(self.starling).log_values())
        super().log(logs, *arguments, **options)

    def evaluate(self, *arguments: Any, **options: Any) -> dict[str, float]:
        with self._averaged("evaluate"):
            return super().evaluate(*arguments, **options)

    def predict(self, *arguments: Any, **options: Any) -> "PredictionOutput":
        with self._averaged("predict"):
            output = super().predict(*arguments, **options)
            self._edit_guard.after_evaluation()
            return output

    def save_model(self, *arguments: Any, **options: Any) -> None:
        with self._averaged("save_model"), contextlib.ExitStack() as stack:
            # With a sharded state dict, the Trainer would write nothing for from_pretrained.
            if self.is_fsdp_enabled and not options.get("_internal_call"):
                plugin = self.accelerator.state.fsdp_plugin
                stack.callback(setattr, plugin, "state_dict_type", plugin.state_dict_type)
                plugin.state_dict_type = "FULL_STATE_DICT"
            super().save_model(*arguments, **options)

    def _maybe_log_save_evaluate(self, *arguments: Any, **options: Any) -> None:
        try:
            with contextlib.ExitStack() as self._until_saved:
                super()._maybe_log_save_evaluate(*arguments, **options)
        finally:
            self._until_saved = None

    def _save_checkpoint(self, *arguments: Any, **options: Any) -> None:
        run = self.starling
        if self._checkpoint_choice:
            self._checkpoint_choice.protect_unreadable(self)
        with contextlib.ExitStack() as own_stack:
            # A callback may save inside an evaluation, whose average ends first.
            if run and not TrainingHandle(run).is_inside_averaged:
                stack = self._until_saved or own_stack
                stack.enter_context(self._averaged("save_model"))
            super()._save_checkpoint(*arguments, **options)

    def _load_best_model(self) -> None:
        if self.starling is not None:
            TrainingHandle(self.starling).reshard()
        super()._load_best_model()
        # All workers have this model now. Push-sum would still average its own numerators.
        if isinstance(self.starling, Optimizer):
            self.starling.close()
            self.optimizer = TrainingHandle(self.starling).inner_optimizer
            self.starling = None
        elif self.starling is not None and not self._site_loop:
            self.starling.close()
            self.model_wrapped = self.model
            self.starling = None

    def _torch_optimizer(self) -> torch.optim.Optimizer:
        optimizer = self._optimizer()
        if isinstance(optimizer, Optimizer):
            optimizer = TrainingHandle(optimizer).inner_optimizer
        return optimizer

    def _shard_files(self, folder: str) -> ShardFiles:
        shards = TrainingHandle(self._running()).in_worker.processes
        path_of = functools.partial(_worker_files.in_folder, folder)
        return ShardFiles(path_of, [self._torch_optimizer()], shards)

    @contextlib.contextmanager
    def _as_plain_trainer(self) -> Iterator[None]:
        prepared = self.optimizer
        plain = self._torch_optimizer()
        self.optimizer = plain
        try:
            with plain_optimizers([plain]):
                yield
        finally:
            self.optimizer = prepared

    def _save_optimizer_and_scheduler(self, output_dir: str) -> None:
        if self.is_fsdp_enabled:
            files = self._shard_files(output_dir)
            content = files.content(TrainingHandle(self._running()).gradient_group())
            with files.saving(content), self._as_plain_trainer():
                super()._save_optimizer_and_scheduler(output_dir)
        else:
            _hf_checkpoints.save(self, self._optimizer(), output_dir)
        # Rank 0 deletes older checkpoints next, which must wait until this one is complete.
        self.accelerator.wait_for_everyone()

    def _load_optimizer_and_scheduler(self, checkpoint: str | None) -> None:
        if checkpoint is None:
            return
        load_plain = functools.partial(super()._load_optimizer_and_scheduler, checkpoint)
        if self.is_fsdp_enabled:
            has_method = self._shard_files(checkpoint).load(_worker_files.read_weights, load_plain)
            _hf_checkpoints.load_scheduler(self, checkpoint)
        else:
            has_method = _hf_checkpoints.load(self, self._optimizer(), checkpoint)
            if not has_method:
                with self._as_plain_trainer():
                    load_plain()
                _hf_checkpoints.load_scheduler(self, checkpoint)
        if not (has_method or self._site_loop):  # A site's method starts with its loop.
            TrainingHandle(self._running()).start_at(_hf_checkpoints.saved_step(checkpoint))


def attach(trainer: _T, method: _config.Config, **options: Any) -> _T:
    """Makes a Trainer of any subclass train with `method`, as `starling.hf.Trainer` does.

        trainer = starling.hf.attach(SFTTrainer(model, ...), "methods/diloco")

    Args:
        trainer: Before its `train`. It is changed, and returned.
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Further arguments of `starling.hf.Trainer` or `starling.Optimizer`, such as `set`
            and `site`.
    """
    trainer_class = type(trainer)
    if not isinstance(trainer, transformers.Trainer) or isinstance(trainer, Trainer):
        raise ConfigError(
            f"attach takes a Trainer of Hugging Face without a method, not a {trainer_class}"
        )
    if trainer.model_wrapped is not trainer.model:
        raise ConfigError("this Trainer has wrapped its model already; call attach before train()")
    # Starling's methods come first, and call those of the subclass.
    bases = (Trainer,) if trainer_class is transformers.Trainer else (Trainer, trainer_class)
    trainer.__class__ = type(
        trainer_class.__name__, bases, {"__module__": trainer_class.__module__}
    )
    attached = cast(Trainer, trainer)
    attached._configure_method(method, options)
    attached._bypass_ddp()
    return trainer
