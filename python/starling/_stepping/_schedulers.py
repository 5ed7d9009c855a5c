"""Finds an optimizer's schedulers, to which torch keeps no reference."""

import gc
from collections.abc import Iterable
from typing import Any

import torch
from torch.optim import lr_scheduler

from starling._base import _torch_internals, _warnings
from starling._base._errors import ConfigError
from starling._base.gpu._pieces import on_host
from starling._comm._worker_mesh import WorkerMesh
from starling._method._state_transfer import check_share
from starling._method.engine._session import Session
from starling._model import _optimizer_patch
from starling._model._optimizer_set import optimizers_in
from starling._model._parameters import Groups

_SCHEDULER_TYPES = _torch_internals.Scheduler, lr_scheduler.ReduceLROnPlateau


def _all_of(groups: Groups) -> list[object]:
    all_schedulers = [obj for obj in gc.get_objects() if issubclass(type(obj), _SCHEDULER_TYPES)]
    return [obj for obj in all_schedulers if _is_scheduler_of(groups, obj)]


def are_fresh(groups: Groups) -> bool:
    """Returns whether these groups have schedulers, and none of them has made a step."""
    gc.collect()  # Workers would differ in their garbage.
    positions = [vars(one)["last_epoch"] for one in _all_of(groups) if "last_epoch" in vars(one)]
    return bool(positions) and max(positions) <= 0


def _outermost(groups: Groups) -> list[object]:
    """Returns the schedulers of these groups that are not nested in another scheduler."""
    schedulers = _all_of(groups)
    lists = [
        part for obj in schedulers for part in vars(obj).values() if isinstance(part, list | tuple)
    ]
    nested_ids = {id(item) for part in lists for item in part}  # as by SequentialLR
    return [obj for obj in schedulers if id(obj) not in nested_ids]


def _find(session: Session, groups: Groups) -> list[object]:
    """Returns the groups' schedulers, in an order that all sites share."""
    found = _outermost(groups)
    if len(found) > 1:
        found.clear()
        gc.collect()  # Sites would differ in their garbage.
        found = _outermost(groups)
    named = {type(scheduler).__name__: scheduler for scheduler in found}
    if len(named) < len(found):
        raise ConfigError(
            "the optimizer has several schedulers of one class, which workers cannot match; name "
            "those that it uses: steps(total, share=[first, second])"
        )
    return check_share(map(named.get, sorted(named)), session.facts.is_elastic)


def broadcast(groups: Groups, source: int, mesh: WorkerMesh) -> None:
    """Gives all processes the hyperparameters and the schedulers' states of the rank `source`."""
    gc.collect()  # The processes would differ in their garbage.
    schedulers: list[Any] = sorted(_outermost(groups), key=lambda one: type(one).__name__)
    settings = [{key: group[key] for key in group.keys() - {"params"}} for group in groups]
    own = on_host([settings, [scheduler.state_dict() for scheduler in schedulers]], copy=False)
    settings, states = mesh.gather(lambda: own)[mesh.ranks.index(source)]
    if mesh.rank == source:
        return
    for scheduler, state in zip(schedulers, states, strict=True):
        scheduler.load_state_dict(state)
    for group, of_source in zip(groups, settings, strict=True):
        for key, value in of_source.items():
            if torch.is_tensor(group.get(key)):  # A compiled step holds its address.
                group[key].copy_(value)
            else:
                group[key] = value


def _is_scheduler_of(groups: Groups, candidate: object) -> bool:
    """Whether it is a torch scheduler of these groups, or a framework's wrapper of one."""
    if not isinstance(candidate, _SCHEDULER_TYPES):
        candidate = getattr(candidate, "scheduler", None)
    return isinstance(candidate, _SCHEDULER_TYPES) and _has_any_of(
        groups, getattr(candidate, "optimizer", None)
    )


def _has_any_of(groups: Groups, optimizer: object) -> bool:
    """A container of optimizers has their groups in a list of its own."""
    own = getattr(_optimizer_patch.unwrapped(optimizer), "param_groups", None)
    return isinstance(own, list) and not {*map(id, own)}.isdisjoint(map(id, groups))


def _groups_by_optimizer(session: Session) -> list[Groups]:
    return [one.param_groups for one in optimizers_in(session.optimizer)] or [session.groups()]


def among(groups: Groups, share: Iterable[object]) -> list[object]:
    """Returns the torch schedulers in `share`, without the frameworks' wrappers."""
    found = [shared for shared in share if _is_scheduler_of(groups, shared)]
    return [getattr(scheduler, "scheduler", scheduler) for scheduler in found]


def with_schedulers(session: Session, share: Iterable[object]) -> list[object]:
    """Adds each optimizer's schedulers where a worker may skip steps, unless `share` has one."""
    objects = check_share(share, is_sent=False)
    for groups in _groups_by_optimizer(session):
        has_scheduler = any(_is_scheduler_of(groups, shared) for shared in objects)
        if session.facts.needs_steps and not has_scheduler:
            objects += _find(session, groups)
    return objects


def _may_schedule(groups: Groups, candidate: object) -> bool:
    """Whether it looks like a scheduler: it has step(), and holds the optimizer or a scheduler."""
    if not callable(getattr(candidate, "step", None)):
        return False
    held = list(getattr(candidate, "__dict__", {}).values())
    held += [item for value in held if isinstance(value, list | tuple) for item in value]
    return any(
        value is groups or _has_any_of(groups, value) or _is_scheduler_of(groups, value)
        for value in held
    )


def _lacks_scheduler(groups: Groups, share: list[object]) -> bool:
    has_scheduler = any("initial_lr" in group for group in groups)  # Schedulers add that key.
    return has_scheduler and not any(_may_schedule(groups, shared) for shared in share)


def warn_if_unshared(session: Session, share: list[object]) -> None:
    if any(_lacks_scheduler(groups, share) for groups in _groups_by_optimizer(session)):
        _warnings.warn(
            "the learning rate's scheduler is not in share=, so at a site that joins or returns it "
            "would begin anew; write steps(total, share=[scheduler])"
        )
