"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import os
from typing import Any

import torch

from starling import _config, _torch_internals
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


class Strategy(DDPStrategy):
    """Takes the place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and `fit` ends with it. A checkpoint holds
    that average, and has a file beside it with each worker's own state.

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

    def _own_file(self, path: Any) -> str:
        return f"{os.fspath(path)}.worker{self.global_rank}"

    def _has_own_file(self, path: Any) -> bool:
        return self.global_rank > 0 and os.path.exists(self._own_file(path))

    def save_checkpoint(
        self, checkpoint: dict[str, Any], filepath: Any, storage_options: Any = None
    ) -> None:
        super().save_checkpoint(checkpoint, filepath, storage_options)
        states = checkpoint.get("optimizer_states", [])
        if self.global_rank > 0 and any("starling" in one["param_groups"][0] for one in states):
            own = {"optimizer_states": states}
            self.checkpoint_io.save_checkpoint(own, self._own_file(filepath), storage_options)

    def load_checkpoint(self, checkpoint_path: Any, *arguments: Any, **options: Any) -> Any:
        checkpoint = super().load_checkpoint(checkpoint_path, *arguments, **options)
        if self._has_own_file(checkpoint_path):
            own = super().load_checkpoint(self._own_file(checkpoint_path), *arguments, **options)
            checkpoint.update(own)
        return checkpoint

    def remove_checkpoint(self, filepath: Any) -> None:
        super().remove_checkpoint(filepath)
        if self._has_own_file(filepath):
            self.checkpoint_io.remove_checkpoint(self._own_file(filepath))
