"""Hooks on a module that its copies and pickles do not have, such as a moving average."""

import collections
import functools
from collections.abc import Callable
from typing import Any

import torch

from starling._errors import RunError


def _without_ours(hooks: Any, protocol: int) -> Any:
    theirs = [(key, hook) for key, hook in hooks.items() if key not in hooks.starling_keys]
    return collections.OrderedDict, (), None, None, iter(theirs)


def _hidden(hooks: Any, handle: Any) -> Any:
    # The dict itself must stay, because the handles of the script's own hooks refer to it.
    vars(hooks).setdefault("starling_keys", set()).add(handle.id)
    hooks.__reduce_ex__ = functools.partial(_without_ours, hooks)
    return handle


def before_forward(module: torch.nn.Module, hook: Callable[..., None]) -> Any:
    handle = module.register_forward_pre_hook(hook)
    module._forward_pre_hooks.move_to_end(handle.id, last=False)  # before FSDP2 gathers the shards
    return _hidden(module._forward_pre_hooks, handle)


def before_save(module: torch.nn.Module, hook: Callable[..., None]) -> Any:
    return _hidden(module._state_dict_pre_hooks, module.register_state_dict_pre_hook(hook))


def refuse_saving(model: torch.nn.Module, why: str) -> None:
    """Makes state_dict() of `model` and its parts raise, until weights are loaded into it."""

    def refuse(*_: Any) -> None:
        raise RunError(why)

    def allow(*_: Any) -> None:
        while handles:
            handles.pop().remove()

    handles = [before_save(module, refuse) for module in model.modules() if module._parameters]
    before_load(model, allow)


def before_load(model: torch.nn.Module, hook: Callable[..., None]) -> list[Any]:
    """Calls `hook` when load_state_dict() is about to change any part of `model`."""
    return [
        _hidden(module._load_state_dict_pre_hooks, module._register_load_state_dict_pre_hook(hook))
        for module in model.modules()
        if module._parameters
    ]
