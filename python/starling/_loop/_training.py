"""One method on one optimizer's parameters, from its start to its end.

Both starling.Optimizer and starling.DataParallel hand their calls to it.
"""

import atexit
import contextlib
import functools
import os
import sys
import warnings
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import torch

from starling._comm import _wire
from starling._errors import ConfigError, Error
from starling._loop.checkpoints import _resume, _saved_state
from starling._loop.engine import _averaging
from starling._loop.engine._stepper import Stepper, not_compiled
from starling._loop.model import _audits, _inner
from starling._loop.model._parameters import checksum, ignored, local

# Those that are not closed, oldest first, with the process that made each. They do not close when
# they are collected, because workers would do that at different times.
_open: dict["Training", int] = {}
# By id, the parameters that a closed one has trained, with their checksums at its end.
_left: dict[int, tuple[weakref.ref[torch.Tensor], float | None]] = {}


@atexit.register
def close_all() -> None:
    crashed = hasattr(sys, "last_value")
    for training, process in list(_open.items()):
        if process == os.getpid():
            with contextlib.suppress(Error):
                training.close(wait=not crashed, at_exit=True)


def synchronized() -> set[int]:
    """Returns the ids of the parameters that Starling trains now."""
    running = [training.stepper for training in _open if training.is_running]
    return {id(parameter) for stepper in running for parameter in stepper.parameters.params}


def has_trained(optimizer: torch.optim.Optimizer) -> bool:
    states = [state for state in optimizer.state.values() if isinstance(state, dict) and state]
    return any(state.get("step", 1) > 0 for state in states)


class Training:
    """Making one is a collective call. It connects the workers, and `run` starts the engine."""

    def __init__(self, stepper: Stepper) -> None:
        self.stepper, self.is_running = stepper, False
        self.on_close: list[Callable[[], None]] = []
        self._own_model: _averaging.OwnModel | None = None  # inside averaged()
        self._adoption: _inner.Adoption | None = None
        self._strays = _audits.Strays(stepper.model, synchronized)
        team = stepper.team
        notes = list(stepper.facts["notes"])
        if stepper.plan.workers == 1 and len(team.lanes) > 1 and not stepper.facts["replicated"]:
            notes.append(
                "starling: group= holds all processes, so no method has anybody to mix with"
            )
        for note in notes if team.rank == 0 and not self._belongs_to_module else ():
            warnings.warn(note, stacklevel=3)
        own = {id(parameter) for parameter in stepper.parameters.params}
        for earlier in list(_open):  # Its hooks would go on exchanging these parameters.
            if any(id(parameter) in own for parameter in earlier.stepper.parameters.params):
                if earlier.is_running or not self._belongs_to_module:
                    earlier.close()
        stepper.connect()
        _open[self] = os.getpid()

    @property
    def _belongs_to_module(self) -> bool:
        return self.stepper.options.is_module and self.stepper.optimizer is not None

    def equalize(self) -> None:
        """Gives all workers worker 0's model, or their mean where they have trained it."""
        stepper, wire = self.stepper, self.stepper.wire
        with stepper.failing():
            wire.meet(_wire.START)
            if self._belongs_to_module:  # The module has done the rest.
                for parameter in stepper.parameters.params:
                    wire.mean(local(parameter))
                return
            taken = set() if stepper.options.legacy else synchronized()
            parameters = [p for p in stepper.model.parameters() if id(p) not in taken]
            averaged = self._were_trained(parameters)
            is_trained = any(averaged) or any(id(p) in taken for p in stepper.model.parameters())
            tensors = [*zip(parameters, averaged, strict=True)]
            tensors += [(buffer, is_trained) for buffer in stepper.model.buffers()]
            left_out = ignored(stepper.model)
            for tensor, is_mean in [pair for pair in tensors if id(pair[0]) not in left_out]:
                if tensor.layout == torch.strided and local(tensor).numel():
                    is_mean &= tensor.is_floating_point()
                    (wire.mean if is_mean else wire.broadcast)(local(tensor))

    def _were_trained(self, parameters: list[torch.Tensor]) -> list[bool]:
        stepper = self.stepper
        rows = [[0, 0, 0]]  # each worker counts: has trained, has replaced, worker 0 has replaced
        for parameter in parameters:
            reference, then = _left.get(id(parameter), (lambda: None, None))
            is_ours = reference() is parameter and not stepper.options.legacy
            has_replaced = is_ours and checksum(parameter) != then
            rows.append([is_ours, has_replaced, has_replaced and stepper.team.worker == 0])
        counts = stepper.wire.sum(torch.tensor(rows, device="cpu").view(-1)).view(-1, 3).tolist()
        # Worker 0 may load weights for all, as it does for DDP.
        return [
            trained > 0 and not replaced == first == 1 for trained, replaced, first in counts[1:]
        ]

    def run(self, plain_methods: Any = None) -> None:
        """`plain_methods` saves and loads the plain state, if there is no torch optimizer."""
        stepper, optimizer = self.stepper, self.stepper.optimizer
        stepper.start()
        self.is_running, self._plain = True, plain_methods
        if optimizer is None:
            return
        if not stepper.options.legacy:
            self._adoption = _inner.Adoption(optimizer, self)
        # The script has loaded a checkpoint into the torch optimizer already.
        if _saved_state.KEY in optimizer.param_groups[0]:
            state = self.plain_state_dict()
            plain, record = _saved_state.take_apart(state, _saved_state.place(stepper))
            del optimizer.param_groups[0][_saved_state.KEY]
            if record is not None:
                _resume.load(stepper, plain, record, None)
        elif has_trained(optimizer):
            self._warn_of_plain_state()

    def _warn_of_plain_state(self) -> None:
        if self.stepper.team.rank == 0 and not self.stepper.facts["replicated"]:
            _audits.warn(
                "the torch optimizer has a state that holds nothing of Starling's, so the method's "
                "own state, such as an outer momentum, is not restored"
            )

    def plain_state_dict(self) -> dict[str, Any]:
        if self._adoption is not None:
            return dict(self._adoption.plain_state_dict())
        return dict((self.stepper.optimizer or self._plain).state_dict())

    def load_plain_state_dict(self, plain: dict[str, Any]) -> None:
        if self._adoption is not None:
            self._adoption.plain_load_state_dict(plain)
        else:
            (self.stepper.optimizer or self._plain).load_state_dict(plain)

    @not_compiled
    def step(self, closure: Any, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> Any:
        stepper, loss = self.stepper, None
        if not stepper.groups()[0].get("lr", 1) and _inner.only_makes_state(stepper.optimizer):
            return stepper.plan.inner.step() if stepper.plan.inner else None
        if closure is not None:
            with torch.enable_grad():
                loss = closure()
        with torch.no_grad():
            stepper.step(scale, found_inf)
        if not (stepper.options.is_module or stepper.options.legacy):
            self._strays.tick()
        return loss

    @contextlib.contextmanager
    def averaged(self) -> Iterator[None]:
        outer = self._own_model
        with _averaging.averaged(self.stepper) as own:
            self._own_model = own or outer
            try:
                yield
            finally:
                self._own_model = outer

    def state_dict(self, at_top: bool = False) -> dict[str, Any]:
        self.stepper.check_common_step()
        return _saved_state.state_dict(
            self.stepper, self.plain_state_dict(), self._own_model, at_top
        )

    def load_state_dict(self, state_dict: Any, needs_record: bool = False) -> None:
        stepper = self.stepper
        plain, record = _saved_state.take_apart(state_dict, _saved_state.place(stepper))
        if record is not None:
            return _resume.load(stepper, plain, record, self.load_plain_state_dict)
        # torch.distributed.checkpoint gives an optimizer whatever the checkpoint has for it.
        if needs_record and (stepper.optimizer is None or _inner.caller("") is None):
            raise ConfigError(
                "this is not the state_dict of a starling.Optimizer; load that of a torch "
                "optimizer into the torch optimizer"
            )
        self.load_plain_state_dict(plain)
        self._warn_of_plain_state()

    def add_tokens(self, tokens: Any) -> None:
        self.stepper.tokens.add(tokens, self.stepper.renewal.is_first_step)

    @property
    def members(self) -> list[int]:
        membership = self.stepper.membership
        return membership.members if membership else list(range(self.stepper.plan.workers))

    @property
    def contributions(self) -> dict[int, float]:
        return {worker: share for worker, share in enumerate(self.stepper.engine.shares()) if share}

    @property
    def history(self) -> dict[str, Any]:
        membership = self.stepper.membership
        return {"change": membership.history} if membership else {}

    def close(self, wait: bool = True, at_exit: bool = False) -> None:
        if _open.pop(self, None) is None:
            return
        stepper = self.stepper
        if self._adoption is not None:
            self._adoption.release()
        for notify in self.on_close:
            notify()
        if self.is_running and not (at_exit or stepper.facts["workers_are_equal"]):
            pairs = zip(stepper.parameters.params, stepper.renewal.changed(), strict=True)
            for parameter, was_loaded in pairs if stepper.steps else ():
                forget = functools.partial(_left.pop, id(parameter))
                then = None if was_loaded else checksum(parameter)
                _left[id(parameter)] = weakref.ref(parameter, forget), then
        self.is_running = False
        stepper.close(wait)
