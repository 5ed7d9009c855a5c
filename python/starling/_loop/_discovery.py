"""Finds the optimizers of the models that Starling trains, and holds their first calls."""

import gc
import weakref
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, Protocol

import torch
import torch.distributed as dist

from starling._base import _torch_internals, _warnings
from starling._base._errors import ConfigError
from starling._checkpoints import _saved_state
from starling._loop._active_optimizers import overlap
from starling._model import _optimizer_patch
from starling._model._optimizer_patch import OptimizerPatch, PatchOwner
from starling._model._parameters import local
from starling._model._wrapper_optimizers import parameters_of

DIFFERENT_METHODS = "an optimizer trains modules that have different methods"
NO_OPTIMIZER = "make the model's optimizer before calling steps()"

_FROZEN_BY_PYTHON = 1000  # an upper bound on the objects that some versions freeze at startup


class Owner(Protocol):
    """The trainings of a model, which take the optimizers that have its parameters."""

    def takes(self, optimizer: torch.optim.Optimizer, parameter_ids: set[int]) -> bool: ...
    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None: ...


class _CachedOwners(NamedTuple):
    """The result of `owners_of` for one optimizer, which is too slow to compute in every step."""

    groups: int  # how many parameter groups it had
    owners: list["weakref.ref[Owner]"]


_owners: "weakref.WeakKeyDictionary[Owner, None]" = weakref.WeakKeyDictionary()  # oldest first
_copies: "weakref.WeakSet[torch.nn.Module]" = weakref.WeakSet()
_owner_cache: "weakref.WeakKeyDictionary[torch.optim.Optimizer, _CachedOwners]" = (
    weakref.WeakKeyDictionary()
)
# Those whose wrapper was closed after they had trained, in that order.
_retired: "weakref.WeakKeyDictionary[torch.optim.Optimizer, None]" = weakref.WeakKeyDictionary()


def set_retired(optimizer: torch.optim.Optimizer, is_retired: bool) -> None:
    _retired.pop(optimizer, None)
    if is_retired:
        _retired[optimizer] = None


def current(optimizers: Iterable[torch.optim.Optimizer]) -> list[torch.optim.Optimizer]:
    """Leaves out each retired optimizer whose parameters a newer one has."""
    given = [*optimizers]
    kept = [one for one in given if one not in _retired]
    for retired in reversed([*_retired]):
        if retired in given and not any(overlap(retired, one) for one in kept):
            kept.append(retired)
    return [one for one in given if one in kept]


def set_listed(owner: Owner, is_listed: bool) -> None:
    _owner_cache.clear()
    if is_listed:
        _owners[owner] = None
        _optimizer_patch.watch_steps(_on_unpatched_step)
    else:
        _owners.pop(owner, None)


def owners_of(optimizer: torch.optim.Optimizer) -> list[Any]:
    """Returns the listed owners that take `optimizer`."""
    if isinstance(optimizer, _torch_internals.Unscaling) or _optimizer_patch.is_proxy(optimizer):
        return []
    ids = {id(parameter) for parameter in parameters_of(optimizer)}
    return [owner for owner in _owners if owner.takes(optimizer, ids)]


def warn_of_unwrapped_parameters(optimizer: torch.optim.Optimizer) -> None:
    wrapped_ids = {id(one) for owner in owners_of(optimizer) for one in owner.model.parameters()}
    if any(id(one) not in wrapped_ids and local(one).numel() for one in parameters_of(optimizer)):
        _warnings.warn(
            "the optimizer has parameters that are in no starling.DataParallel, and each "
            "worker trains them alone; wrap every module that is trained"
        )


def note_copy(module: torch.nn.Module) -> None:
    """Takes the module of a copied wrapper, in a forward pass that may be for training."""
    if module not in _copies and dist.is_initialized() and dist.get_world_size() > 1:
        _copies.add(module)
        _owner_cache.clear()
        _optimizer_patch.watch_steps(_on_unpatched_step)


def _refuse_copies(optimizer: torch.optim.Optimizer) -> None:
    ids = {id(parameter) for parameter in parameters_of(optimizer)}
    if any(not ids.isdisjoint(map(id, module.parameters())) for module in _copies):
        raise ConfigError(
            "this optimizer trains a copy or a pickle of a starling.DataParallel, which has no "
            "workers, so each process would train alone. Wrap its module again, or call that "
            "module itself to train alone"
        )


def _on_unpatched_step(optimizer: torch.optim.Optimizer) -> None:
    if not (_owners or _copies):
        return
    groups = len(optimizer.param_groups)
    cached = _owner_cache.get(optimizer)
    if cached is None or cached.groups != groups:
        cached = _CachedOwners(groups, [*map(weakref.ref, owners_of(optimizer))])
        if not cached.owners:
            _refuse_copies(optimizer)
        _owner_cache[optimizer] = cached
    for reference in cached.owners:
        if (owner := reference()) is not None:
            owner.before_unpatched_step(optimizer)


def find_optimizers(owner: Owner) -> list[torch.optim.Optimizer]:
    classes = [torch.optim.Optimizer]
    for one in classes:
        classes += one.__subclasses__()
    known = set(classes)
    found = [one for one in gc.get_objects() if type(one) in known]
    return [optimizer for optimizer in found if owner in owners_of(optimizer)]


def find_frozen_optimizers(owner: Owner) -> list[torch.optim.Optimizer]:
    """Searches also what gc.freeze() has hidden from the collector, if it has hidden anything."""
    if gc.get_freeze_count() <= _FROZEN_BY_PYTHON:
        return []
    gc.collect()  # Garbage would be frozen too.
    gc.unfreeze()
    try:
        return find_optimizers(owner)
    finally:
        gc.freeze()


class PendingTraining:
    """A placeholder that receives an optimizer's calls until its Training starts.

    `start` makes that Training. At a site, `can_wait` lets a loaded record wait for it.
    """

    def __init__(
        self, optimizer: torch.optim.Optimizer, start: Callable[[], None], can_wait: bool
    ) -> None:
        self.optimizer = optimizer
        self._start = start
        self._can_wait = can_wait
        self._owners = owners_of(optimizer)  # They must live until it starts.
        self._torch_state = OptimizerPatch(optimizer, self).unpatched

    @staticmethod
    def of(optimizer: torch.optim.Optimizer) -> "PendingTraining | None":
        patch = OptimizerPatch.of(optimizer)
        return patch.owner if patch and isinstance(patch.owner, PendingTraining) else None

    def state_dict(self) -> dict[str, Any]:
        if not _torch_internals.in_distributed_checkpoint():  # Worker 0 may save alone.
            return self._torch_state.state_dict()
        return self.start().state_dict()

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        # A site's framework has yet to name its terms, so the record waits in the group if it can.
        waits = self._can_wait and _saved_state.in_first_group(state_dict) is not None
        if _saved_state.KEY in state_dict and not waits:  # torch would drop that key.
            self.start().load_state_dict(state_dict)
        else:
            self._torch_state.load_state_dict(state_dict)

    def step(
        self,
        closure: Callable[[], object] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> object:
        return self.start().step(closure, scale, found_inf)

    def start(self) -> PatchOwner:
        """Returns what receives the optimizer's calls from now on."""
        if self._receiver() is self:  # It may have started together with another.
            self._start()
        return self._receiver()

    def _receiver(self) -> PatchOwner:
        patch = OptimizerPatch.of(self.optimizer)
        return self if patch is None else patch.owner
