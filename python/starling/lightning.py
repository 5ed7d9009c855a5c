"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
import re
import signal
from typing import Any

import torch

from starling import _config, _torch_internals, _worker_files
from starling._loop._data_parallel import DataParallel

try:
    from lightning.pytorch.strategies import DDPStrategy
except ImportError:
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


class _Signals:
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
        if not self._model.should_stop(bool(self._seen)):
            return
        if self._anywhere("requeue"):  # Training goes on until Slurm ends it.
            number = getattr(trainer.strategy.cluster_environment, "requeue_signal", signal.SIGUSR1)
            self._requeue(number, None)
            self._seen.discard("requeue")
        if self._anywhere("terminate"):
            self._connector.received_sigterm = True
            self._terminate()

    def close(self) -> None:
        self._connector.received_sigterm |= "terminate" in self._seen
        del self._connector._sigterm_notifier_fn, self._connector._slurm_sigusr_handler_fn
        del self._loop._broadcast_sigterm_tensor


class Strategy(DDPStrategy):
    """Takes the place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and `fit` ends with it. A checkpoint holds
    that average, and each worker's own state is in the folder `starling_workers` beside it.
    SIGTERM and Slurm's signal to requeue take effect when all workers are after the same step.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Those of Lightning's DDPStrategy and of `starling.DataParallel`, such as `set`.
    """

    def __init__(self, method: _config.Config, **options: Any) -> None:
        _torch_internals.expect(_NEEDS, _TESTED)
        super().__init__(method=method, **options)
        self._in_validation = contextlib.ExitStack()
        self._signals: _Signals | None = None

    def setup(self, trainer: Any) -> None:
        super().setup(trainer)
        # Where a name is missing, a warning has said so, and Lightning's handlers stay as they are.
        if isinstance(self.model, DataParallel) and self.world_size > 1:
            with contextlib.suppress(AttributeError):
                self._signals = _Signals(trainer, self.model)

    def _setup_model(self, model: torch.nn.Module) -> DataParallel:
        return DataParallel(model, device_ids=self.determine_ddp_device_ids(), **self._ddp_kwargs)

    def pre_backward(self, closure_loss: torch.Tensor) -> None:
        pass  # That of DDPStrategy prepares DDP's reducer.

    def _averaged(self) -> contextlib.AbstractContextManager[Any]:
        is_fitting = isinstance(self.model, DataParallel)
        return self.model.averaged() if is_fitting else contextlib.nullcontext()

    def on_validation_start(self) -> None:
        self._in_validation.enter_context(self._averaged())

    def on_validation_end(self) -> None:
        self._in_validation.close()

    def on_train_end(self) -> None:
        self.model.average()

    def teardown(self) -> None:
        self._in_validation.close()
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
