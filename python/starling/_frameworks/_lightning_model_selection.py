"""EarlyStopping and the best checkpoint for Lightning's Trainers at several sites."""

import math
import os
from collections.abc import Callable
from typing import Any, cast

import torch

from starling._frameworks._lightning_package import pl
from starling._frameworks.sites._model_selection import ModelSelection
from starling._frameworks.sites._site import Site
from starling._loop._site_handle import OptionalShare

_RECEIVED_BEST = "best-of-all-sites.ckpt"


class LightningModelSelection(ModelSelection, OptionalShare):
    """Gives Lightning's callbacks the run's metrics, and a joiner the patience that is left."""

    def __init__(self, trainer: pl.Trainer, site: Site) -> None:
        self._trainer = trainer
        self._stoppers = [] if site.own_metrics else trainer.early_stopping_callbacks
        monitors = [*self._stoppers, *trainer.checkpoint_callbacks]
        names = {getattr(callback, "monitor", None) for callback in monitors}
        super().__init__(site, sorted(filter(None, names)))
        self._was_stopping = False  # before the callbacks saw the last validation
        self._callbacks: list[pl.Callback] = cast(Any, trainer).callbacks
        self._callback = pl.callbacks.LambdaCallback(on_validation_end=self._on_validation_end)
        self._callbacks.insert(0, self._callback)

    def _on_validation_end(self, *_: object) -> None:
        self._was_stopping = self._trainer.should_stop
        metrics = self._trainer.callback_metrics
        own = {name: float(metrics[name]) for name in self.names if name in metrics}
        for name, value in self.common_metrics(own).items():
            if value != own[name]:
                metrics[name].fill_(value)  # Lightning refills the dict with the same tensors.

    def has_callback_stopped(self) -> bool:
        """Whether EarlyStopping has ended the training, and not a time limit."""
        has_fired = any(getattr(one, "stopping_reason_message", None) for one in self._stoppers)
        return has_fired and self._trainer.should_stop and not self._was_stopping

    def state_dict(self) -> dict[str, Any]:
        return {stopper.state_key: stopper.state_dict() for stopper in self._stoppers}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        for stopper in self._stoppers:
            if stopper.state_key in state:
                stopper.load_state_dict(state[stopper.state_key])

    def share_best_checkpoint(self, load_weights: Callable[[str], None]) -> None:
        """Gives a site that has missed the best model a checkpoint of its weights."""
        savers: list[Any] = self._trainer.checkpoint_callbacks
        for name in self.names:
            saver = next((one for one in savers if getattr(one, "monitor", None) == name), None)
            self._share_best_of(saver, load_weights)

    def _share_best_of(
        self, saver: pl.callbacks.ModelCheckpoint | None, load_weights: Callable[[str], None]
    ) -> None:
        if saver is None:  # Other sites may have one.
            self.share_best([-math.inf], lambda: None)
            return
        sign = -1 if saver.mode == "min" else 1
        own = -math.inf
        if (
            saver.file_exists(saver.best_model_path, self._trainer)
            and saver.best_model_score is not None
        ):
            own = sign * float(saver.best_model_score)
        (best,), is_own = self.share_best([own], lambda: load_weights(saver.best_model_path))
        if is_own:
            return
        name = f"{saver.monitor}-{_RECEIVED_BEST}".replace("/", "-")
        saver.best_model_path = os.path.join(str(saver.dirpath), name)
        saver.best_model_score = torch.tensor(sign * best)
        self._trainer.save_checkpoint(saver.best_model_path, weights_only=True)

    def close(self) -> None:
        self._callbacks.remove(self._callback)
