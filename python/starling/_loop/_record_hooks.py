"""Saves and loads Starling's record in torch's own hooks, during a SynchronousTraining."""

from collections.abc import Mapping
from typing import Any, Protocol

import torch
import torch.distributed as dist

from starling._base import _torch_internals
from starling._base.gpu import _device
from starling._base.gpu._pieces import on_host
from starling._checkpoints import _all_reduce_state, _load_planner, _saved_state
from starling._checkpoints._all_reduce_state import LoadedRecord
from starling._checkpoints._saved_state import KEY
from starling._loop import _obstacles
from starling._loop._regimes import Regimes
from starling._method.plan._regimes import Regime
from starling._model import _optimizer_patch
from starling._model._parameters import checksum


class _Training(Protocol):
    """What the hooks report to, and take a checkpoint's record from."""

    steps_made: int
    was_captured: bool

    @property
    def bytes_sent(self) -> int: ...
    @property
    def saved_regimes(self) -> list[Regime]: ...
    def after_load(self, loaded: LoadedRecord) -> None: ...


def _record_only(in_group: object, at_top: object = None) -> dict[str, Any]:
    """Returns a state with nothing but Starling's record."""
    return {"param_groups": [{KEY: in_group}], **({} if at_top is None else {KEY: at_top})}


class RecordHooks:
    """Adds the record to what an optimizer saves, and reports the one that it loads."""

    def __init__(
        self, optimizer: torch.optim.Optimizer, training: _Training, regimes: Regimes
    ) -> None:
        self.loaded_state: dict[str, Any] | None = None  # of local steps, until those resume
        self._training = training
        self._regimes = regimes
        self._loading: dict[str, Any] | None = None
        self._is_fresh = False  # torch.distributed.checkpoint has filled in the record.
        self._last_record_id = 0
        self._loaded_checksums: list[float] | None = None
        self._handles = [
            optimizer.register_state_dict_post_hook(self._after_save),
            optimizer.register_load_state_dict_pre_hook(self._before_load),
            optimizer.register_load_state_dict_post_hook(self._after_load),
        ]
        if KEY in optimizer.param_groups[0]:  # The script has loaded a checkpoint already.
            self._loading = _record_only(optimizer.param_groups[0].pop(KEY))
            self._after_load(optimizer)

    def release(self) -> None:
        for handle in self._handles:
            handle.remove()

    @property
    def _holds_weights(self) -> bool:
        """starling.Optimizer's state does, as under the other methods."""
        return not self._regimes.base.options.is_module

    def _after_save(
        self, optimizer: torch.optim.Optimizer, state: dict[str, Any]
    ) -> dict[str, Any]:
        if _optimizer_patch.is_plain() or self._training.was_captured:
            return state
        is_flattened, _ = _torch_internals.state_dict_options()
        # A load would merge two regimes' records, and flattening repeats a copy for each parameter.
        if _torch_internals.is_loading_optimizer() or (
            is_flattened and _torch_internals.copies_state_dict()
        ):
            return state
        base = self._regimes.base
        base.before_save()
        _all_reduce_state.prepare_distributed_loads(base)
        source = self.loaded_state
        if source is None:
            training = self._training
            record = _all_reduce_state.record_of(
                state["state"], training.steps_made, training.saved_regimes, training.bytes_sent
            )
            if self._holds_weights:
                groups = _obstacles.plannable(base.model, optimizer.param_groups)
                _all_reduce_state.add_weights(record, base, groups)
            source = _record_only(record)
        self._last_record_id = id(_saved_state.in_first_group(source))
        return _saved_state.with_record_of(source, state, at_top=False)

    def _before_load(self, _: torch.optim.Optimizer, state: Mapping[str, Any]) -> dict[str, Any]:
        if _optimizer_patch.is_plain():
            return _saved_state.without_record(state)
        in_group = _saved_state.in_first_group(state)
        if _torch_internals.broadcasts_optimizer():
            content = [on_host(in_group)]
            with _device.current(self._regimes.base.parameters.device):
                dist.broadcast_object_list(content)
            (in_group,) = content
        record_id = self._last_record_id if in_group is None else id(in_group)
        filled = _load_planner.take_filled(record_id)
        self._is_fresh = bool(filled)
        has_record = filled or in_group or KEY in state
        self._loading = _record_only(filled or in_group, state.get(KEY)) if has_record else None
        return _saved_state.without_record(state)

    def _after_load(self, optimizer: torch.optim.Optimizer) -> None:
        state = self._loading
        self._loading = None
        if state is None:
            return
        base = self._regimes.base
        base.check_usable()
        loaded = _all_reduce_state.read(state, optimizer.state, base, self._is_fresh)
        if self._holds_weights and loaded.is_current:
            groups = _obstacles.plannable(base.model, optimizer.param_groups)
            _all_reduce_state.restore_weights(state, base, groups)
            self._loaded_checksums = self._checksums()
        self.loaded_state = state if loaded.keeps_local_steps else None
        self._training.after_load(loaded)

    def _checksums(self) -> list[float]:
        return [*map(checksum, self._regimes.base.model.parameters())]

    @property
    def has_local_steps_loaded(self) -> bool:
        return self.loaded_state is not None

    def have_weights_changed(self) -> bool:
        """Whether the script has loaded other weights than those of the waiting record."""
        is_waiting = self.has_local_steps_loaded and self._loaded_checksums is not None
        return is_waiting and self._loaded_checksums != self._checksums()

    def forget_load(self) -> None:
        self.loaded_state = None
