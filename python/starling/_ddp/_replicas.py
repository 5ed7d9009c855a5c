"""What replicas do in step(): they agree on the update, and average what is still local."""

import contextlib
import enum
from collections.abc import Callable, Iterator
from typing import NamedTuple

import torch

from starling._base import _torch_internals, _warnings
from starling._base._errors import RunError
from starling._comm._watchdog import out_of_step_message
from starling._ddp import _equal_updates
from starling._ddp._buckets import BucketSizes
from starling._ddp._group import ReplicaGroup
from starling._ddp._reducer import GradientReducer, ReducerSettings
from starling._ddp._status import StepPhase
from starling._ddp._wait_meter import StepTimes, WaitMeter
from starling._method._buffers import BufferSync
from starling._method._checks import fingerprints
from starling._method.engine._model_sync import ModelSync
from starling._model._optimizer_state import sum_of_moments
from starling._model._parameters import local

ANY_OPTIMIZER = -1


class UpdateReason(enum.IntEnum):
    """Why a process takes part in an update."""

    STEP = enum.auto()
    SKIP = enum.auto()  # skip_step()
    DISCARD = enum.auto()  # The same, but its gradient is part of the mean already.
    FINISHED = enum.auto()  # at the end of join()


class UpdateStatus(NamedTuple):
    """A process's status in step(). Only one that steps knows the numbers after `intent`."""

    intent: float
    optimizer: float = ANY_OPTIMIZER
    has_local_gradients: float = False
    has_new_parameters: float = False
    has_scaler: float = False
    has_overflow: float = False
    missing: float = 0  # These four are digests.
    settings: float = 0
    weights: float = 0
    state: float = 0
    is_first: float = False  # since the start or a load


class StepRequest(NamedTuple):
    """A call of an optimizer's step()."""

    number: int
    optimizer: torch.optim.Optimizer
    found_inf: torch.Tensor | None
    compares_weights: bool
    is_first: bool


class ReplicatedModel(NamedTuple):
    """A model whose parameters the replicas keep equal."""

    model: torch.nn.Module
    parameters: Callable[[], list[torch.Tensor]]  # those that may be trained, in its order
    buffers: BufferSync
    broadcasts_buffers: bool


def optimizer_of(reports: list[UpdateStatus]) -> int:
    """Returns the number of the optimizer that steps, or ANY_OPTIMIZER if no process has one."""
    numbers = {int(report.optimizer) for report in reports} - {ANY_OPTIMIZER}
    if len(numbers) > 1:
        raise RunError(out_of_step_message("one steps an optimizer", "another steps a second one"))
    return max(numbers, default=ANY_OPTIMIZER)


def _parameters_of(optimizer: torch.optim.Optimizer) -> list[torch.Tensor]:
    return [one for group in optimizer.param_groups for one in group["params"] if one.numel()]


class Replicas:
    """Keeps a model equal in the processes of a group, which may change between steps."""

    def __init__(
        self,
        member: ReplicatedModel,
        sizes: BucketSizes,
        keeps_order: bool,
        may_sync: Callable[[], bool],
        meter: WaitMeter,
    ) -> None:
        self.members = [member]
        self._group: ReplicaGroup | None = None
        settings = ReducerSettings(
            sizes, keeps_order, may_sync, self._is_training, self._broadcast_buffers
        )
        self.reducer = GradientReducer(settings, meter)
        self._told: set[str] = set()
        self.set_members(self.members)

    @property
    def group(self) -> ReplicaGroup:
        assert self._group is not None
        return self._group

    @property
    def is_alone(self) -> bool:
        return self._group is None

    def set_group(self, group: ReplicaGroup | None, sends_bfloat16: bool = False) -> None:
        self._group = group
        self.reducer.set_group(group, sends_bfloat16)

    def set_members(self, members: list[ReplicatedModel]) -> None:
        self.members = members
        self.reducer.cover([one for one in self._candidates() if self._is_trained(one)])

    def _candidates(self) -> list[torch.Tensor]:
        found = {id(one): one for member in self.members for one in member.parameters()}
        return [parameter for parameter in found.values() if parameter.numel()]

    def _is_trained(self, parameter: torch.Tensor) -> bool:
        return parameter.requires_grad or id(parameter) in self.reducer.index_of

    def _is_training(self) -> bool:
        return any(member.model.training for member in self.members)

    def _broadcast_buffers(self, source: int = 0) -> None:
        for member in self.members:
            if member.broadcasts_buffers and member.buffers:
                member.buffers.broadcast(self.group.comm, source)

    def _tell_once(self, text: str) -> None:
        if text not in self._told and self.group.rank == 0:
            self._told.add(text)
            _warnings.warn(text)

    def intent_to_skip(self) -> UpdateReason:
        """Drops this process's gradients."""
        self.reducer.end_pass()
        for parameter in self.reducer.params:
            parameter.grad = None
        return UpdateReason.DISCARD if self.reducer.has_averaged else UpdateReason.SKIP

    def _report(self, request: StepRequest) -> UpdateStatus:
        reducer = self.reducer
        optimizer = request.optimizer
        params = _parameters_of(optimizer)
        indices = [reducer.index_of.get(id(parameter)) for parameter in params]
        pairs = list(zip(params, indices, strict=True))
        return UpdateStatus(
            intent=UpdateReason.DISCARD if reducer.is_spoiled else UpdateReason.STEP,
            optimizer=request.number,
            has_local_gradients=any(
                i not in reducer.means and one.grad is not None for one, i in pairs
            ),
            has_new_parameters=any(one.requires_grad for one, index in pairs if index is None),
            has_scaler=request.found_inf is not None,
            has_overflow=request.found_inf is not None and bool(request.found_inf),
            missing=_equal_updates.digest_of_missing(params),
            settings=_equal_updates.digest_of_settings(optimizer.param_groups),
            weights=float(fingerprints(params, True).sum()) if request.compares_weights else 0,
            state=sum_of_moments(optimizer.state) if request.is_first else 0,
            is_first=request.is_first,
        )

    def announce(
        self, request: StepRequest | UpdateReason, times: StepTimes
    ) -> tuple[list[UpdateStatus], list[StepTimes]]:
        """Waits until all processes are at an update, and returns their reports and times."""
        self.reducer.before_update()
        own = UpdateStatus(request) if isinstance(request, UpdateReason) else self._report(request)
        rows = self.group.gather(StepPhase.AT_UPDATE, [*own, *times])
        reports = [UpdateStatus(*row[: len(own)]) for row in rows]
        return reports, [StepTimes(*row[len(own) :]) for row in rows]

    @contextlib.contextmanager
    def updating(
        self,
        reports: list[UpdateStatus],
        optimizer: torch.optim.Optimizer,
        scale: torch.Tensor | None,
        of_active: bool,
    ) -> Iterator[bool]:
        """Inside, all have the same gradients and settings. It yields whether there is a gradient.

        With `of_active`, the mean leaves out the processes that have finished inside join().
        """
        stepping = [
            rank for rank, report in enumerate(reports) if report.intent == UpdateReason.STEP
        ]
        with contextlib.ExitStack() as stack:
            has_gradient = self._has_gradient(reports)
            if has_gradient:
                self._average_gradients(reports, optimizer, scale, stepping[0])
                if of_active:
                    self._leave_out_finished(reports, optimizer)
                self._repair_drift([reports[rank] for rank in stepping], optimizer, stepping[0])
                if len({report.settings for report in reports}) > 1:
                    stack.enter_context(self._with_settings_of(stepping, reports, optimizer))
            if self._may_scales_part(reports):
                self.reducer.set_overlaps(False)
            yield has_gradient
        if reports[self.group.rank].optimizer == ANY_OPTIMIZER:  # Its script will not zero them.
            for parameter in _parameters_of(optimizer):
                parameter.grad = None
        self.reducer.after_update(_parameters_of(optimizer))
        self.group.count_step()
        if not self.reducer.overlaps:
            self._tell_once(
                'the processes treat their gradients differently, so from now on method="auto" '
                "averages them in step(). That does not overlap with the backward pass, and each "
                "process clips its own gradient"
            )

    def _has_gradient(self, reports: list[UpdateStatus]) -> bool:
        if any(report.intent == UpdateReason.DISCARD for report in reports):
            if any(report.intent == UpdateReason.STEP for report in reports):
                self._tell_once(
                    "a process has dropped a gradient that was averaged already, so all leave out "
                    "this update. To keep the others' batches, call skip_step() before backward()"
                )
            return False
        return any(one.intent == UpdateReason.STEP and not one.has_overflow for one in reports)

    @staticmethod
    def _is_regular(reports: list[UpdateStatus]) -> bool:
        """Whether the backward passes have left the same gradients in all processes."""
        return not any(
            one.intent != UpdateReason.STEP or one.has_local_gradients or one.has_new_parameters
            for one in reports
        )

    def _may_scales_part(self, reports: list[UpdateStatus]) -> bool:
        """GradScalers keep equal scales only while all of them see the same overflows."""
        outcomes = {(report.has_scaler, report.has_overflow) for report in reports}
        return len(outcomes) > 1

    def _average_gradients(
        self,
        reports: list[UpdateStatus],
        optimizer: torch.optim.Optimizer,
        scale: torch.Tensor | None,
        source: int,
    ) -> None:
        params = _parameters_of(optimizer)
        if reports[self.group.rank].has_overflow:
            for parameter in params:
                parameter.grad = None
        gradients = [parameter.grad for parameter in params if parameter.grad is not None]
        if scale is not None and gradients:
            factor = scale.double().reciprocal().float().to(params[0].device)
            _torch_internals.multiply_all(gradients, factor.reshape(()))
        if any(report.has_new_parameters for report in reports):
            self._cover_new_parameters()
        has_overflow = any(report.has_overflow for report in reports)
        if has_overflow or not self._is_regular(reports):
            index_of = self.reducer.index_of
            self.reducer.average([index_of[id(one)] for one in params if id(one) in index_of])
            self._broadcast_buffers(source)
        if has_overflow or len({report.missing for report in reports}) > 1:
            _equal_updates.fill_missing_gradients(self.group, params)

    def _cover_new_parameters(self) -> None:
        candidates = self._candidates()
        flags = _equal_updates.in_any_process(self.group, [*map(self._is_trained, candidates)])
        self.reducer.cover([one for one, flag in zip(candidates, flags, strict=True) if flag])

    @staticmethod
    def _leave_out_finished(reports: list[UpdateStatus], optimizer: torch.optim.Optimizer) -> None:
        active = sum(report.intent != UpdateReason.FINISHED for report in reports)
        if active == len(reports):
            return
        for parameter in _parameters_of(optimizer):
            if parameter.grad is not None:
                parameter.grad.mul_(len(reports) / active)

    def _repair_drift(
        self, reports: list[UpdateStatus], optimizer: torch.optim.Optimizer, source: int
    ) -> None:
        weights_differ = len({report.weights for report in reports}) > 1
        if not weights_differ and len({report.state for report in reports}) == 1:
            return
        ModelSync(self.group.comm, None).mean([*map(local, _parameters_of(optimizer))])
        _equal_updates.take_state_of(source, self.group, optimizer)
        if not any(report.is_first for report in reports):  # It may edit its gradients.
            self.reducer.set_overlaps(False)
        self._tell_once(
            f"the {'weights' if weights_differ else 'optimizers'} differ between processes that "
            "get the same gradients, so all take the mean weights and the first one's optimizer "
            'state. If the script means them to differ, pass group="process"'
        )

    def _with_settings_of(
        self, stepping: list[int], reports: list[UpdateStatus], optimizer: torch.optim.Optimizer
    ) -> contextlib.AbstractContextManager[None]:
        if len({reports[rank].settings for rank in stepping}) > 1:
            self._tell_once(
                "the learning rates differ between processes that get the same gradients, so all "
                "update with those of the first one. Give a scheduler such as ReduceLROnPlateau a "
                "metric that is all-reduced"
            )
        return _equal_updates.with_settings_of(stepping[0], self.group, optimizer.param_groups)
