"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
import re
from typing import Any

import torch

from starling import _config, _torch_internals, _worker_files
from starling._loop._data_parallel import DataParallel

try:
    from lightning.pytorch.strategies import DDPStrategy
except ImportError:
    from pytorch_lightning.strategies import DDPStrategy

_TESTED = "lightning 2.6"
_NEEDS = [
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


class Strategy(DDPStrategy):
    """Takes the place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and `fit` ends with it. A checkpoint holds
    that average, and each worker's own state is in the folder `starling_workers` beside it.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Those of Lightning's DDPStrategy and of `starling.DataParallel`, such as `set`.
    """

    def __init__(self, method: _config.Config, **options: Any) -> None:
        _torch_internals.expect(_NEEDS, _TESTED)
        super().__init__(method=method, **options)
        self._in_validation = contextlib.ExitStack()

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
