"""Redirects the calls of a script's torch optimizer to Starling."""

import contextlib
import functools
import importlib
import types
from collections.abc import Callable, Iterator
from typing import Any, Protocol

import torch

from starling._base import _torch_internals
from starling._base._torch_internals import SCALER_ATTRIBUTES
from starling._model._hooks import not_compiled

_FRAMEWORKS = ("accelerate.", "lightning.", "lightning_fabric.", "pytorch_lightning.")

_LISTENER = "_starling_listener"

_step_listeners: set[Callable[[torch.optim.Optimizer], None]] = set()
# The step() calls that the script is inside, bound to its arguments, by the optimizer's id.
_active_steps: dict[int, Callable[[], Any]] = {}
_updating = False  # An optimizer that steps now does so for the engine.


def is_proxy(optimizer: object) -> bool:
    """Returns whether this is a framework's wrapper, which decides when the real one steps."""
    return any(base.__module__.startswith(_FRAMEWORKS) for base in type(optimizer).__mro__)


def unwrapped(optimizer: Any) -> Any:
    while is_proxy(optimizer):
        optimizer = optimizer.optimizer
    return optimizer


def is_plain() -> bool:
    """Returns whether optimizers are to behave as without Starling, as inside `as_plain`."""
    return _updating


def update(optimizer: torch.optim.Optimizer) -> None:
    """Calls the torch optimizer itself."""
    global _updating
    _updating = True
    try:
        _active_steps.get(id(optimizer), optimizer.step)()
    finally:
        _updating = False


class StateDictMethods(Protocol):
    """The two methods that save and load an optimizer's state."""

    def state_dict(self) -> dict[str, Any]: ...
    def load_state_dict(self, state_dict: dict[str, Any], /) -> object: ...


class PatchOwner(StateDictMethods, Protocol):
    """The object that receives the calls of a patched optimizer."""

    @property
    def step(self) -> Callable[..., Any]: ...


class OptimizerPatch:
    """Redirects an optimizer's step(), state_dict() and load_state_dict() to another object.

    The patch lasts until `release`. The owner's step takes a closure and GradScaler's two tensors.
    `unpatched` has the other two methods, unpatched.
    """

    RUNS_ORIGINAL_STEP = False

    def __init__(self, optimizer: torch.optim.Optimizer, owner: PatchOwner) -> None:
        if (earlier := OptimizerPatch.of(optimizer)) is not None:
            earlier.release()
        self.optimizer = optimizer
        self.owner = owner
        self.unpatched = types.SimpleNamespace(
            state_dict=optimizer.state_dict, load_state_dict=optimizer.load_state_dict
        )
        original_step = optimizer.step

        # Schedulers look for their marks on it, and for its __func__.
        @functools.wraps(original_step)
        def step(_: object, *arguments: Any, **options: Any) -> Any:
            if _updating or OptimizerPatch.of(optimizer) is not self:
                return original_step(*arguments, **options)
            return self.step(original_step, *arguments, **options)

        # GradScaler asks for the signature, which would lose its first parameter twice.
        del step.__wrapped__
        self._patches = {
            "_starling": self,
            **_torch_internals.UNSCALES,
            "load_state_dict": owner.load_state_dict,
            "state_dict": owner.state_dict,
            "step": types.MethodType(step, optimizer),
        }
        self._replaced = {k: v for k, v in vars(optimizer).items() if k in self._patches}
        vars(optimizer).update(self._patches)
        _hook_all_steps()

    @staticmethod
    def of(optimizer: torch.optim.Optimizer) -> "OptimizerPatch | None":
        return vars(optimizer).get("_starling")

    def release(self) -> None:
        if OptimizerPatch.of(self.optimizer) is not self:
            return
        attributes = vars(self.optimizer)
        for name, replacement in self._patches.items():
            if attributes.get(name) is replacement:  # A scheduler may have wrapped it since.
                del attributes[name]
                if name in self._replaced:
                    attributes[name] = self._replaced[name]

    @not_compiled
    def step(
        self,
        original_step: Callable[..., Any],
        closure: Callable[[], object] | None = None,
        *arguments: Any,
        **options: Any,
    ) -> Any:
        attributes = vars(self.optimizer)
        key = id(self.optimizer)
        # Fused optimizers would unscale once more.
        scaler_tensors = {
            name: attributes.pop(name) for name in SCALER_ATTRIBUTES if name in attributes
        }
        without_closure = [None, *arguments] if arguments else []
        _active_steps[key] = functools.partial(original_step, *without_closure, **options)
        try:
            return self.owner.step(closure, *map(scaler_tensors.get, SCALER_ATTRIBUTES))
        finally:
            _active_steps.pop(key, None)
            attributes.update(scaler_tensors)


@contextlib.contextmanager
def as_plain(optimizer: torch.optim.Optimizer) -> Iterator[None]:
    """Inside, an optimizer saves and loads only torch's state, as if Starling had not patched it.

    That includes the step with which torch.distributed.checkpoint makes it allocate its state.
    """
    global _updating
    attributes = vars(optimizer)
    patch = OptimizerPatch.of(optimizer)
    plain = vars(patch.unpatched) if patch else {}
    patched = {name: attributes[name] for name in plain}
    was_updating = _updating
    _updating = True
    attributes.update(plain)
    try:
        yield
    finally:
        attributes.update(patched)
        _updating = was_updating


@not_compiled
def _before_any_step(
    optimizer: torch.optim.Optimizer, arguments: tuple[Any, ...], options: dict[str, Any]
) -> _torch_internals.CallArguments | None:
    """Catches a step() that has bypassed its patch, such as one that was looked up earlier."""
    attributes = vars(optimizer)
    if _updating or _torch_internals.PLACEHOLDER in attributes:
        return None
    if _LISTENER in attributes:
        attributes[_LISTENER](optimizer)
    elif OptimizerPatch.of(optimizer) is None:
        for notify in _step_listeners:
            notify(optimizer)
    patch = OptimizerPatch.of(optimizer)  # A listener may have patched it.
    if patch is None or patch.RUNS_ORIGINAL_STEP:
        return None
    step = functools.partial(type(optimizer).step, optimizer)
    loss = patch.step(step, *arguments[1:], **options)
    return _torch_internals.end_of_step(optimizer, loss)


@functools.cache
def _hook_all_steps() -> None:
    module = importlib.import_module("torch.optim.optimizer")
    if hasattr(module, "register_optimizer_step_pre_hook"):
        module.register_optimizer_step_pre_hook(_before_any_step)


def set_step_listener(
    optimizer: torch.optim.Optimizer, notify: Callable[[torch.optim.Optimizer], None] | None
) -> None:
    """Calls `notify` before this optimizer's steps, in place of the listeners of `watch_steps`."""
    vars(optimizer).pop(_LISTENER, None)
    if notify is not None:
        vars(optimizer)[_LISTENER] = notify


def watch_steps(notify: Callable[[torch.optim.Optimizer], None]) -> None:
    """Calls `notify` with every unpatched optimizer whose step() runs."""
    _step_listeners.add(notify)
    _hook_all_steps()
