"""Hugging Face's Trainer, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
from typing import Any

import torch
import transformers

from starling import _config
from starling._errors import ConfigError
from starling._optimizer import Optimizer


class Trainer(transformers.Trainer):
    """Takes the arguments of `transformers.Trainer`, and those below. Start it with torchrun.

    `evaluate`, `predict` and `save_model` use the average of the workers' models, so all processes
    call them. A checkpoint holds that average, and a file with each worker's own state.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        set: Overrides by path, such as `{"mixing.every_steps": 100}`.

    Attributes:
        starling: The `starling.Optimizer`, once training has begun.
    """

    optimizer: Any

    def __init__(
        self,
        *arguments: Any,
        method: _config.Config,
        set: _config.Overrides | None = None,
        **options: Any,
    ) -> None:
        self.starling: Optimizer | None = None
        self._method, self._overrides = method, set
        super().__init__(*arguments, **options)
        self._refuse_unsupported()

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
        prepare = self.accelerator.prepare_model

        # Accelerate's only switch against DistributedDataParallel is the one for evaluation.
        def prepare_model(model: Any, *_: Any, **__: Any) -> Any:
            return prepare(model, device_placement=False, evaluation_mode=True)

        self.accelerator.prepare_model = prepare_model
        self.accelerator.no_sync = lambda model: self._optimizer().no_sync()

    def _optimizer(self) -> Optimizer:
        if self.starling is None:
            raise ConfigError("create_optimizer() must end by calling that of starling.hf.Trainer")
        return self.starling

    def create_optimizer(self, *arguments: Any, **options: Any) -> torch.optim.Optimizer:
        # A second train() goes on with the optimizer, unless it has a new model.
        if self.starling is not None and self.optimizer is not None:
            return self.optimizer
        if self.starling is not None:
            self.starling.close()
        inner = super().create_optimizer(*arguments, **options)
        self.optimizer = Optimizer(self.model, self._method, inner, set=self._overrides)
        self.starling = self.optimizer
        # Counting the tokens of all workers would make them wait for each other in every step.
        if not self.optimizer._stepper.facts["workers_are_equal"]:
            self.args.average_tokens_across_devices = False
        return self.optimizer

    def _averaged(self) -> contextlib.AbstractContextManager[Any]:
        return contextlib.nullcontext() if self.starling is None else self.starling.averaged()

    def evaluate(self, *arguments: Any, **options: Any) -> Any:
        with self._averaged():
            return super().evaluate(*arguments, **options)

    def predict(self, *arguments: Any, **options: Any) -> Any:
        with self._averaged():
            return super().predict(*arguments, **options)

    def save_model(self, *arguments: Any, **options: Any) -> None:
        with self._averaged():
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
        }
        torch.save(state, self._own_file(output_dir))
        # Rank 0 deletes older checkpoints next, which must wait until this one is whole.
        self.accelerator.wait_for_everyone()

    def _load_optimizer_and_scheduler(self, checkpoint: str | None) -> None:
        if checkpoint is None:
            return
        if not os.path.exists(file := self._own_file(checkpoint)):
            raise ConfigError(
                f"{file} is missing: resuming needs a checkpoint of starling.hf.Trainer with as "
                "many workers; to start from its weights, load the model with from_pretrained"
            )
        state = torch.load(file, map_location="cpu", weights_only=True)
        self._optimizer().load_state_dict(state["optimizer"])
        self.lr_scheduler.load_state_dict(state["scheduler"])
