"""Finds an optimizer's schedulers, to which torch keeps no reference."""

import contextlib
import gc
from collections.abc import Iterable
from typing import Any

from torch.optim import lr_scheduler

from starling import _torch_internals, _warnings
from starling._errors import ConfigError
from starling._loop.checkpoints._state_transfer import check_share
from starling._loop.engine._session import Session
from starling._loop.model import _optimizer_patch
from starling._loop.model._parameters import Groups

_KINDS = _torch_internals.Scheduler, lr_scheduler.ReduceLROnPlateau


def _outermost(groups: Any) -> list[Any]:
    every = [one for one in gc.get_objects() if issubclass(type(one), _KINDS)]
    own = [one for one in every if _is_scheduler_of(groups, one)]
    lists = [part for one in own for part in vars(one).values() if isinstance(part, list | tuple)]
    held = {id(item) for part in lists for item in part}  # as by SequentialLR
    return [one for one in own if id(one) not in held]


def find(session: Session) -> list[Any]:
    """Returns none if sites could not tell them apart, or could not send their states."""
    if len(found := _outermost(session.groups())) > 1:
        found.clear()
        gc.collect()  # Sites would differ in their garbage.
        found = _outermost(session.groups())
    if len(named := {type(one).__name__: one for one in found}) == len(found):
        with contextlib.suppress(ConfigError):
            return check_share(map(named.get, sorted(named)), session.facts.has_members)
    return []


def _is_scheduler_of(groups: Groups, candidate: object) -> bool:
    """Whether it is a torch scheduler of these groups, or a framework's wrapper of one."""
    if not isinstance(candidate, _KINDS):
        candidate = getattr(candidate, "scheduler", None)
    return (
        isinstance(candidate, _KINDS)
        and _groups_of(getattr(candidate, "optimizer", None)) is groups
    )


def _groups_of(optimizer: object) -> object:
    return getattr(_optimizer_patch.unwrapped(optimizer), "param_groups", None)


def with_schedulers(session: Session, share: Iterable[Any]) -> list[Any]:
    """Adds the optimizer's schedulers where a worker may skip steps, unless `share` has one."""
    objects = check_share(share, travels=False)
    has_one = any(_is_scheduler_of(session.groups(), one) for one in objects)
    if session.facts.needs_steps and not has_one:
        objects += find(session)
    return objects


def _may_schedule(groups: Groups, candidate: object) -> bool:
    """A scheduler of any library has step(), and holds the optimizer or another scheduler."""
    if not callable(getattr(candidate, "step", None)):
        return False
    held = list(getattr(candidate, "__dict__", {}).values())
    held += [item for value in held if isinstance(value, list | tuple) for item in value]
    return any(
        one is groups or _groups_of(one) is groups or _is_scheduler_of(groups, one) for one in held
    )


def warn_if_unshared(session: Session, share: list[Any]) -> None:
    groups = session.groups()
    has_scheduler = any("initial_lr" in group for group in groups)  # Schedulers add that key.
    if has_scheduler and not any(_may_schedule(groups, one) for one in share):
        _warnings.warn(
            "the learning rate's scheduler is not in share=, so at a site that joins or returns it "
            "would begin anew; write steps(total, share=[scheduler])"
        )
