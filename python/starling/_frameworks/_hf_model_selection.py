"""Early stopping and load_best_model_at_end for Trainers at several sites."""

import json
import os
from typing import Any

import transformers
from transformers import TrainerCallback, TrainerControl, TrainerState, TrainingArguments

from starling._base import _warnings
from starling._frameworks.sites._model_selection import ModelSelection
from starling._frameworks.sites._site import Site
from starling._loop._site_handle import OptionalShare


def _monitored(args: TrainingArguments) -> list[str]:
    name = args.metric_for_best_model
    return [f"eval_{name.removeprefix('eval_')}"] if name else []


class TrainerModelSelection(ModelSelection, OptionalShare):
    """Gives a Trainer's callbacks the run's metric, and a joiner their record so far."""

    def __init__(self, trainer: transformers.Trainer, site: Site) -> None:
        super().__init__(site, _monitored(trainer.args))
        self._trainer = trainer
        self._state_key = f"transformers {self.names}"
        self._call_callbacks = trainer.callback_handler.on_evaluate
        if self.names:
            vars(trainer.callback_handler).update(on_evaluate=self._on_evaluate)

    def _on_evaluate(
        self,
        args: TrainingArguments,
        state: TrainerState,
        control: TrainerControl,
        metrics: dict[str, float],
    ) -> TrainerControl:
        # Each of several datasets has a call of its own.
        own = {name: float(metrics[name]) for name in self.names if name in metrics}
        if own:
            metrics.update(self.common_metrics(own))
        was_stopping = control.should_training_stop
        control = self._call_callbacks(args, state, control, metrics)
        if own and self.vote(control.should_training_stop and not was_stopping):
            control.should_training_stop = True
        return control

    def _stateful_callbacks(self) -> dict[str, Any]:
        """Returns those whose state follows the evaluations. Any other may be the site's own."""
        return {
            type(callback).__name__: callback
            for callback in self._trainer.callback_handler.callbacks
            if isinstance(callback, transformers.trainer_callback.ExportableState)
            if getattr(type(callback), "on_evaluate", None) is not TrainerCallback.on_evaluate
        }

    def state_dict(self) -> dict[str, Any]:
        if not self.names:
            return {}
        state = self._trainer.state
        callbacks = self._stateful_callbacks()
        record = {
            "best_metric": state.best_metric,
            "best_global_step": state.best_global_step,
            "callbacks": {
                name: one.state().get("attributes", {}) for name, one in callbacks.items()
            },
        }
        return {self._state_key: json.dumps(record, default=float)}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        if self._state_key not in state:
            return
        record = json.loads(state[self._state_key])
        self._trainer.state.best_metric = record["best_metric"]
        self._trainer.state.best_global_step = record["best_global_step"]
        for name, callback in self._stateful_callbacks().items():
            vars(callback).update(record["callbacks"].get(name, {}))

    def _score_of_own_best(self) -> list[float]:
        """Ranks the run's best checkpoint first, and then earlier bests by their step."""
        state = self._trainer.state
        file = os.path.join(state.best_model_checkpoint or "", "trainer_state.json")
        if not state.best_model_checkpoint or not os.path.exists(file):
            return [False, 0]
        saved = TrainerState.load_from_json(file)
        return [saved.best_metric == state.best_metric, saved.global_step]

    def share_best_model(self) -> None:
        trainer = self._trainer
        loads_best = self._handle.gather_from_sites([trainer.args.load_best_model_at_end])
        if not all(loads for (loads,) in loads_best.values()):
            return
        own = self._score_of_own_best()
        best, is_own = self.share_best(own, trainer._load_best_model)
        is_best_of_run, step = best
        if not is_own:
            trainer.state.best_model_checkpoint = None  # The Trainer would load it.
        if trainer.state.best_global_step and not is_best_of_run:
            _warnings.warn(
                f"the best model is that of step {trainer.state.best_global_step}, and no site "
                "that is present has its checkpoint, so they end with the model of step "
                f"{int(step) or trainer.state.global_step}"
            )
