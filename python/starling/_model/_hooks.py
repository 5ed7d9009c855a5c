"""Hooks on a script's model and its parameters."""

import types
import weakref
from collections.abc import Callable
from typing import Any, TypeVar, cast

import torch
from torch.utils.hooks import RemovableHandle

from starling._base import _torch_internals
from starling._base._errors import RunError

_F = TypeVar("_F", bound=Callable[..., Any])

HAS_GRADIENT_HOOKS = hasattr(torch.Tensor, "register_post_accumulate_grad_hook")


def not_compiled(function: _F) -> _F:
    """Keeps torch.compile from tracing `function`."""
    return torch.compiler.disable(function) if hasattr(torch, "compiler") else function


def not_compiled_itself(function: _F) -> _F:
    """As `not_compiled`, but what `function` calls is compiled."""
    if torch.__version__ < "2.7":
        return function
    return torch.compiler.disable(function, recursive=False)


def weakly(method: Callable[..., None]) -> Callable[..., None]:
    """Returns a hook that does not keep the method's object alive, as long as the model lives."""
    bound = cast(types.MethodType, method)
    owner_reference = weakref.ref(bound.__self__)
    function = bound.__func__

    def hook(*arguments: object) -> None:
        owner = owner_reference()
        if owner is not None:
            function(owner, *arguments)

    return hook


def keep_alive(module: torch.nn.Module, value: object) -> RemovableHandle:
    """Makes `module` refer to `value`, without affecting its copies and pickles."""
    return _torch_internals.before_load(module, lambda *_, value=value: None)


class BeforeForward:
    """A forward pre-hook that runs a callback in training mode, if gradients are enabled."""

    def __init__(self, call: Callable[[], None], optional: bool = False) -> None:
        self._call = not_compiled(call)
        self._optional = optional and hasattr(torch, "compiler")

    def __call__(self, module: torch.nn.Module, _: object) -> None:
        if self._optional and torch.compiler.is_compiling():
            return
        if module.training and torch.is_grad_enabled():
            self._call()


def _register_as_last(parameter: torch.Tensor, hook: Callable[..., None]) -> RemovableHandle:
    """Runs `hook` after the script's own hooks, also after those that it registers later."""

    @not_compiled  # A compiled function that calls backward() would have it traced.
    def run_last(tensor: torch.Tensor) -> None:
        is_last = _torch_internals.is_last_gradient_hook(tensor, handle)
        node = None if is_last else _torch_internals.running_node()
        if node is None:
            hook(tensor)
            return

        def after_node(*_: object) -> None:
            once.remove()
            hook(tensor)

        once = node.register_hook(after_node)

    handle: RemovableHandle = parameter.register_post_accumulate_grad_hook(run_last)
    return handle


def after_gradient(parameter: torch.Tensor, hook: Callable[..., None]) -> RemovableHandle:
    """Calls `hook` after each accumulation of the gradient, even if `parameter` is frozen now."""
    requires_grad_before = parameter.requires_grad
    parameter.requires_grad_()
    if HAS_GRADIENT_HOOKS:
        handle = _register_as_last(parameter, hook)
    else:
        with torch.enable_grad():
            view_node = parameter.view_as(parameter).grad_fn
        assert view_node is not None
        node = view_node.next_functions[0][0]
        assert node is not None
        handle = node.register_hook(hook)
        vars(handle)["starling_node"] = node  # Nothing else keeps it alive.
    parameter.requires_grad_(requires_grad_before)
    return handle


def after_whole_backward(callback: Callable[[], None]) -> None:
    """Calls `callback` at the end of the script's backward pass, which is running."""

    @not_compiled
    def at_end() -> None:
        # Reentrant checkpointing runs a backward pass inside a node of the real one.
        if (outer := _torch_internals.running_node()) is None:
            callback()
        else:
            outer.register_hook(lambda *_: _torch_internals.after_backward(queue_last))

    def queue_last() -> None:
        _torch_internals.after_backward(at_end)

    queue_last()


def roots_of(model: torch.nn.Module) -> list[torch.nn.Module]:
    """Returns the modules that the script calls, of which a list stands for several."""
    return list(model) if type(model) is torch.nn.ModuleList else [model]


def _modules_with_parameters(model: torch.nn.Module) -> list[torch.nn.Module]:
    return [module for module in model.modules() if list(module.parameters(recurse=False))]


def before_load(model: torch.nn.Module, hook: Callable[..., None]) -> list[RemovableHandle]:
    """Calls `hook` when load_state_dict() is about to change any part of `model`."""
    return [
        _torch_internals.before_load(module, hook) for module in _modules_with_parameters(model)
    ]


def after_save(model: torch.nn.Module, hook: Callable[..., None]) -> RemovableHandle:
    """Calls `hook` in state_dict() of `model`, and of a module that it only wraps."""
    return _torch_internals.after_save(_modules_with_parameters(model)[0], hook)


def refuse_saving(model: torch.nn.Module, why: str) -> None:
    """Makes state_dict() of `model` and its parts raise, until weights are loaded into it."""

    def refuse(*_: object) -> None:
        raise RunError(why)

    def allow(*_: object) -> None:
        while handles:
            handles.pop().remove()

    handles = [
        _torch_internals.before_save(module, refuse) for module in _modules_with_parameters(model)
    ]
    before_load(model, allow)
