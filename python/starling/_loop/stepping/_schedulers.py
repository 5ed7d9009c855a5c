"""Finds an optimizer's schedulers, to which torch keeps no reference."""

import contextlib
import gc
from typing import Any

from torch.optim import lr_scheduler

from starling import _torch_internals
from starling._errors import ConfigError
from starling._loop.checkpoints._state_transfer import check_share
from starling._loop.engine._session import Session
from starling._loop.model import _optimizer_patch

_KINDS = _torch_internals.Scheduler, lr_scheduler.ReduceLROnPlateau


def _outermost(groups: Any) -> list[Any]:
    every = [one for one in gc.get_objects() if issubclass(type(one), _KINDS)]
    pairs = [(one, _optimizer_patch.unwrapped(getattr(one, "optimizer", None))) for one in every]
    own = [one for one, optimizer in pairs if getattr(optimizer, "param_groups", None) is groups]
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
