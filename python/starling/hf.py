"""Hugging Face's Trainer, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import functools
import os
from typing import Any, TypeVar

import torch
import transformers

from starling import _config, _torch_internals, _warnings, _worker_files
from starling._errors import ConfigError
from starling._loop._optimizer import Optimizer
from starling._loop.model import _adoption
from starling.accelerate import _averaged_for, _warns_of_dispatch
from starling.accelerate import prepare as prepare

_T = TypeVar("_T")
_TESTED = "transformers 5.27"
_TORN = "SIGTERM may find the workers in different steps"
_NEEDS = [
    ("transformers:Trainer", "_save_optimizer_and_scheduler", "checkpoints lack workers' states"),
    ("transformers:Trainer", "_load_optimizer_and_scheduler", "a resume is not exact"),
    ("transformers:Trainer", "_load_best_model", "the best model may be averaged with others"),
    ("transformers:Trainer", "create_accelerator_and_postprocess", "training will fail"),
    ("transformers:Trainer", "_save_checkpoint", "enable_jit_checkpoint will fail"),
    ("transformers.trainer_jit_checkpoint:JITCheckpointCallback.__init__", "jit_manager", _TORN),
    ("accelerate:Accelerator", "prepare_model no_sync", "training will fail"),
]


class _Events(transformers.TrainerCallback):
    """Unlike the Trainer's methods, these calls do not depend on a subclass."""

    def __init__(self, trainer: "Trainer") -> None:
        self._trainer = trainer

    def on_train_begin(self, *_: Any, train_dataloader: Any = None, **__: Any) -> None:
        trainer = self._trainer
        _warns_of_dispatch(trainer.accelerator, train_dataloader, [trainer._optimizer()])
        for callback in trainer.callback_handler.callbacks:
            # That of enable_jit_checkpoint saves wherever its own process notices the signal.
            if (manager := getattr(callback, "jit_manager", None)) is not None:
                callback.on_step_end = functools.partial(self._save_on_signal, manager)
                for event in "on_step_begin", "on_pre_optimizer_step", "on_epoch_end":
                    setattr(callback, event, lambda *_, **__: None)

    def _save_on_signal(self, manager: Any, args: Any, state: Any, control: Any, **_: Any) -> None:
        trainer = self._trainer
        if not trainer._optimizer().should_stop(manager.is_checkpoint_requested):
            return
        control.should_save, control.should_training_stop = False, True
        # The manager marks the folder as incomplete, and processes would race to remove that mark.
        if args.should_save:
            manager.execute_jit_checkpoint()
        else:
            trainer._save_checkpoint(trainer.model, trial=None)
        trainer.accelerator.wait_for_everyone()
        manager.is_checkpoint_requested = False

    def on_train_end(self, *_: Any, **__: Any) -> None:
        if self._trainer.starling is not None and not self._trainer._options.get("legacy"):
            self._trainer.starling.average()


class Trainer(transformers.Trainer):
    """Takes the arguments of `transformers.Trainer`, and those below. Start it with torchrun.

    During training `evaluate`, `predict` and `save_model` use the average of the workers' models.
    A checkpoint holds that average, and a file with each worker's own state. `train` ends with the
    average in every worker.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        set: Overrides by path, such as `{"mixing.every_steps": 100}`.
        legacy: As for `starling.Optimizer`. `train` then leaves each worker its own model.

    Attributes:
        starling: The `starling.Optimizer`, once training has begun.
    """

    optimizer: Any
    starling: Optimizer | None = None

    def __init__(
        self,
        *arguments: Any,
        method: _config.Config,
        set: _config.Overrides | None = None,
        legacy: bool = False,
        **options: Any,
    ) -> None:
        super().__init__(*arguments, **options)
        self._use(method, {"set": set, "legacy": legacy})

    def _use(self, method: _config.Config, options: dict[str, Any]) -> None:
        self._method, self._options = method, options
        _torch_internals.expect(_NEEDS, _TESTED)
        self._refuse_unsupported()
        self.callback_handler.callbacks.insert(0, _Events(self))

    def _refuse_unsupported(self) -> None:
        unsupported = {
            "deepspeed": self.is_deepspeed_enabled,
            "fsdp": self.is_fsdp_enabled,
            "auto_find_batch_size": self.args.auto_find_batch_size,
            "a model that is sharded over processes": any(
                hasattr(parameter, "to_local") for parameter in self.model.parameters()
            ),
        }
        for what, is_on in unsupported.items():
            if is_on:
                raise ConfigError(f"starling.hf.Trainer does not support {what}")
        if self.args.world_size == 1 and not torch.distributed.is_initialized():
            raise ConfigError(
                "starling.hf.Trainer needs several processes: start the script with torchrun, and "
                'on CPUs pass use_cpu=True and ddp_backend="gloo"'
            )

    def create_accelerator_and_postprocess(self) -> None:
        super().create_accelerator_and_postprocess()
        self._leave_out_ddp()

    def _leave_out_ddp(self) -> None:
        plain = self.accelerator.prepare_model

        # Accelerate's only switch against DistributedDataParallel is the one for evaluation.
        def prepare_model(model: Any, device_placement: Any = None, *_: Any, **__: Any) -> Any:
            moves = False if model is self.model else device_placement
            return plain(model, device_placement=moves, evaluation_mode=True)

        self.accelerator.prepare_model = prepare_model
        self.accelerator.no_sync = lambda model: self._optimizer().no_sync()

    def _optimizer(self) -> Optimizer:
        """Returns Starling's optimizer around whichever one the Trainer has."""
        own, inner = self.starling, _adoption.unwrapped(self.optimizer)
        if own is not None and (inner is own or inner is own._inner):
            return own
        if own is not None:
            own.close()
        self.starling = own = Optimizer(self.model, self._method, inner, **self._options)
        if self.optimizer is inner:
            self.optimizer = own
        elif self._options.get("legacy"):  # The torch optimizer's own step() would not mix.
            self.optimizer.optimizer = own
        # Counting the tokens of all workers would make them wait for each other in every step.
        if not own._own.base.session.facts.workers_are_equal:
            self.args.average_tokens_across_devices = False
        return own

    def create_optimizer(self, *arguments: Any, **options: Any) -> torch.optim.Optimizer:
        # A second train() goes on with the optimizer, unless it has a new model.
        if self.starling is None or self.optimizer is None:
            super().create_optimizer(*arguments, **options)
            self._optimizer()
        return self.optimizer

    def _averaged(self, call: str) -> contextlib.AbstractContextManager[Any]:
        return _averaged_for(f"trainer.{call}()", [] if self.starling is None else [self.starling])

    def evaluate(self, *arguments: Any, **options: Any) -> Any:
        with self._averaged("evaluate"):
            return super().evaluate(*arguments, **options)

    def predict(self, *arguments: Any, **options: Any) -> Any:
        with self._averaged("predict"):
            return super().predict(*arguments, **options)

    def save_model(self, *arguments: Any, **options: Any) -> None:
        with self._averaged("save_model"):
            super().save_model(*arguments, **options)

    def _load_best_model(self) -> None:
        super()._load_best_model()
        # All workers have this model now. Push-sum would still average its own numerators.
        if self.starling is not None:
            self.starling.close()
            self.optimizer, self.starling = self.starling._inner, None

    def _own_file(self, folder: str) -> str:
        return os.path.join(folder, f"starling_{self.args.process_index}.pt")

    def _save_optimizer_and_scheduler(self, output_dir: str) -> None:
        os.makedirs(output_dir, exist_ok=True)
        state = {
            "optimizer": self._optimizer().state_dict(),
            "scheduler": self.lr_scheduler.state_dict(),
            "global_step": self.state.global_step,
        }
        with _worker_files.replacing(self._own_file(output_dir), state):
            pass
        # Rank 0 deletes older checkpoints next, which must wait until this one is whole.
        self.accelerator.wait_for_everyone()

    def _load_optimizer_and_scheduler(self, checkpoint: str | None) -> None:
        if checkpoint is None:
            return
        file = self._own_file(checkpoint)
        if not os.path.exists(file):  # A run with fewer workers has saved it.
            file = os.path.join(checkpoint, "starling_0.pt")
        if not os.path.exists(file):
            raise ConfigError(
                f"{file} is missing: resuming needs a checkpoint of starling.hf.Trainer; to start "
                "from its weights, load the model with from_pretrained"
            )
        state = _worker_files.read_own(file)
        if os.path.exists(progress := os.path.join(checkpoint, "trainer_state.json")):
            step = transformers.TrainerState.load_from_json(progress).global_step
            if (own := state.get("global_step", step)) != step:
                _worker_files.warn_of_steps(file, [own], [step], "Prefer another checkpoint")
        else:
            _warnings.warn(f"{progress} is missing, so the save may not have finished")
        self._optimizer().load_state_dict(state["optimizer"])
        self.lr_scheduler.load_state_dict(state["scheduler"])


def attach(trainer: _T, method: _config.Config, **options: Any) -> _T:
    """Makes a Trainer of any subclass train with `method`, as `starling.hf.Trainer` does.

        trainer = starling.hf.attach(SFTTrainer(model, ...), "methods/diloco")

    Args:
        trainer: Before its `train`. It is changed, and returned.
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Further arguments of `starling.Optimizer`, such as `set`.
    """
    kind = type(trainer)
    if not isinstance(trainer, transformers.Trainer) or isinstance(trainer, Trainer):
        raise ConfigError(f"attach takes a Trainer of Hugging Face without a method, not a {kind}")
    if trainer.model_wrapped is not trainer.model:
        raise ConfigError("this Trainer has wrapped its model already; call attach before train()")
    # Starling's methods come first, and call those of the subclass.
    bases = (Trainer,) if kind is transformers.Trainer else (Trainer, kind)
    trainer.__class__ = type(kind.__name__, bases, {"__module__": kind.__module__})
    trainer._use(method, options)
    trainer._leave_out_ddp()
    return trainer
