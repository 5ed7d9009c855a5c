"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
import re
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, cast

import torch

from starling import _config, _loader_workers, _torch_internals, _worker_files
from starling._comm._script_collectives import warn_of_option
from starling._frameworks._lightning_package import pl
from starling._frameworks._lightning_signals import DeferredSignalHandlers
from starling._frameworks._lightning_site_loop import SiteLoop
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._sites._site import Site

if TYPE_CHECKING:
    from pathlib import Path

    from lightning.pytorch import LightningModule, Trainer

_TESTED = "lightning 2.6"
_TRAINER = pl.__name__
_DDP = f"{_TRAINER}.strategies:DDPStrategy"
_CONNECTOR = f"{_TRAINER}.trainer.connectors.signal_connector:_SignalConnector"
_LOOP = f"{_TRAINER}.loops.training_epoch_loop:_TrainingEpochLoop"
_UNSYNCED_SIGNAL = "a signal may find the workers in different steps"
_NEEDS = [
    (f"{_TRAINER}:Trainer.__init__", "_signal_connector", _UNSYNCED_SIGNAL),
    (_CONNECTOR, "_sigterm_notifier_fn _slurm_sigusr_handler_fn", _UNSYNCED_SIGNAL),
    (_LOOP, "advance", _UNSYNCED_SIGNAL),
    (_DDP, "_setup_model", "plain DDP will refuse the method"),
    (f"{_DDP}.__init__", "_ddp_kwargs", "training will fail"),
]
_SITE_NEEDS = [
    (_LOOP, "_broadcast_sigterm_tensor _should_accumulate _should_check_val_fx", "site="),
    (f"{_LOOP}.__init__", "_batches_that_stepped", "site="),
    (f"{_TRAINER}.loops.fit_loop:_FitLoop.__init__", "_data_fetcher", "site="),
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


def _detached(value: object) -> object:
    return value.detach() if isinstance(value, torch.Tensor) else value


class Strategy(pl.strategies.DDPStrategy):
    """A Lightning strategy that trains with a Starling method, in place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and `fit` ends with it. A checkpoint holds
    that average, and each worker's own state is in the folder `starling_workers` beside it.
    SIGTERM and Slurm's signal to requeue take effect when all workers are after the same step.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Those of Lightning's DDPStrategy and of `starling.DataParallel`, such as `set`.
            `site`, `own_sampler`, `steps_per_epoch`, `equal_weights`, `idle_steps`, `own_metrics`
            and `seek_streams` are as for `starling.hf.Trainer`.
    """

    def __init__(self, method: _config.Config, **options: Any) -> None:
        _torch_internals.expect(_NEEDS, _TESTED)
        self._site = Site.from_options(options, has_epochs=True)
        if self._site:
            _torch_internals.require(_SITE_NEEDS, _TESTED)
        self._site_loop: SiteLoop | None = None  # during fit()
        super().__init__(method=method, **options)
        self._last_outputs: dict[str, Any] = {"loss": torch.zeros(())}  # for idle steps
        self._in_validation = contextlib.ExitStack()
        self._signals: DeferredSignalHandlers | None = None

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
                self._site_loop = SiteLoop(trainer, self._site)

    def setup(self, trainer: "Trainer") -> None:
        super().setup(trainer)
        if self._site and self._site_loop:
            model = cast(DataParallel, self.model)
            self._site.attach(model)
            if getattr(self.precision_plugin, "scaler", None) is not None:  # It needs gradients.
                TrainingHandle(model).forbid_idle_steps()
            self._signals = DeferredSignalHandlers(trainer, model)
            self._site_loop.patch_loops(self._signals)
        # If Lightning lacks one of _NEEDS, the user has been warned and its handlers stay in place.
        elif isinstance(self.model, DataParallel) and self.world_size > 1:
            has_local_steps = TrainingHandle(self.model).facts.every_steps > 1
            syncs = any(isinstance(one, torch.nn.SyncBatchNorm) for one in self.model.modules())
            if has_local_steps and syncs and self.is_global_zero:
                warn_of_option("sync_batchnorm=True")
            with contextlib.suppress(AttributeError):
                self._signals = DeferredSignalHandlers(trainer, self.model)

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
            self._site_loop.finish(self._load_weights)
        else:
            cast(DataParallel, self.model).average()

    def _load_weights(self, path: str) -> None:
        checkpoint = self.checkpoint_io.load_checkpoint(path, weights_only=False)
        self.load_model_state_dict(checkpoint, self._connected_module.strict_loading)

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
