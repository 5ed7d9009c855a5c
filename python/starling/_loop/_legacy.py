"""legacy=True, which turns off what was added after release 0f58983e (docs/upgrade.md).

`Plan` makes the matching choices for the engine.
"""

import torch

from starling._loop._training import Training
from starling._loop.engine._model_sync import ModelSync
from starling._loop.engine._state_reconciler import StateReconciler
from starling._loop.stepping._guards import StepGuards


class _Guards(StepGuards):
    """Step guards that ignore edited weights, unused parameters and unequal replicas."""

    def start(self) -> None:
        super().start()
        self.trust_weights()

    def mark_weights(self) -> None:
        pass

    def unused_in_mean(self) -> set[int]:
        return set()

    def unused_in_update(self, has_sent: bool, active: list[int] | None) -> set[int]:
        return set()

    def keep_equal(self) -> None:
        pass


class _Reconciler(StateReconciler):
    """A reconciler that does not adjust the method's state to newly loaded weights."""

    def _reset_anchor(self, changed: list[bool], sync: ModelSync) -> None:
        pass

    def _follow_new_weights(self, changed: list[bool], sync: ModelSync) -> None:
        pass


class LegacyTraining(Training):
    """A training that behaves as in release 0f58983e."""

    _Guards = _Guards
    _Reconciler = _Reconciler

    def _were_trained(self) -> tuple[dict[torch.Tensor, bool], bool]:
        return dict.fromkeys(self.session.model.parameters(), False), False

    def _patch_optimizer(self, optimizer: torch.optim.Optimizer) -> None:
        pass

    def _check_unsynced_parameters(self) -> None:
        pass
