"""Keeps the method's state right when a script resumes, loads weights or trains more parameters."""

import math
from collections.abc import Callable, Collection, Mapping
from typing import Any

import torch

from starling import _warnings
from starling._comm import _wire
from starling._errors import ConfigError, RunError
from starling._gpu._pieces import on_host, pieces
from starling._loop.engine import _engine_state
from starling._loop.engine._stepper import Phase, Stepper
from starling._loop.model._parameters import Parameters, checksum


class Loaded:
    """A worker's saved weights, which the model of the same checkpoint may yet overwrite."""

    def __init__(
        self,
        parameters: Parameters,
        record: Mapping[str, Any],
        sums_of_workers: Callable[[], list[list[float]]] | None,
    ) -> None:
        """Without `sums_of_workers`, any model that is loaded counts as that checkpoint's."""
        # The record may share memory with the model.
        self._x = record["parameters"].to("cpu", copy=True)
        self._buffers = {k: v.to("cpu", copy=True) for k, v in record["buffers"].items()}
        self._sums_of_workers = sums_of_workers
        self.sums = [checksum(part) for part in parameters.cut(self._x)]

    def is_of_model(self, sums: list[float]) -> bool:
        """Returns whether each tensor of a model is some worker's, or the mean of all."""
        if self._sums_of_workers is None or sums == self.sums:
            return True
        for own, *theirs in zip(sums, *self._sums_of_workers(), strict=True):
            candidates = [*theirs, sum(theirs) / len(theirs)]
            if not any(math.isclose(own, one, rel_tol=1e-5, abs_tol=1e-5) for one in candidates):
                return False
        return True

    def give_to(self, parameters: Parameters) -> None:
        parameters.read()
        parameters.x.copy_(self._x)
        parameters.write()
        for name, buffer in parameters.buffers().items():
            buffer.copy_(self._buffers[name])


class Renewal:
    """Collects what has happened to a session's model, and acts on it before the next step."""

    def __init__(self, stepper: Stepper) -> None:
        self._stepper, self._session = stepper, stepper.session
        self.is_first_step = True  # since the start or a resume
        self.loss = ""  # in words, what a resume from less than this process's own state has lost
        self.sums: list[float] | None = None  # of the parameters, before weights were loaded
        self._stored_sums: set[float] = set()  # those that came from a checkpoint
        self._has_weights = True  # False if the checkpoint had none for this worker
        self._loaded: Loaded | None = None  # until the model is used
        self._resumes = 0

    def count_resume(self) -> int:
        self._resumes += 1
        return self._resumes

    def after_resume(self, loaded: Loaded | None, loss: str, sums: list[float] | None) -> None:
        """`sums` are those that were still to be attended to when the state was saved."""
        session = self._session
        self.is_first_step, self.loss, self._has_weights = True, loss, loaded is not None
        self._loaded, self.sums = None if session.facts.replicated else loaded, None
        if loaded is None:  # The anchor must be the model's weights, whenever they are loaded.
            self.sums = [math.nan] * len(session.parameters.params)
        elif session.options.is_module:
            self.sums = loaded.sums  # As with DDP, the script loads the model by itself.
        else:
            loaded.give_to(session.parameters)
        if sums:
            self.reclaim()
            self.sums, self._stored_sums = sums, set(sums)

    def _sums(self) -> list[float]:
        return [checksum(parameter) for parameter in self._session.parameters.params]

    def before_load(self, *_: Any) -> None:
        if self.sums is None and self._stepper.phase is not Phase.AVERAGED:
            self.sums = self._sums()

    def changed(self) -> list[bool]:
        """Returns for each parameter whether load_state_dict() has changed it."""
        if self.sums is None:
            return [False] * len(self._session.parameters.params)
        pairs = zip(self._session.parameters.params, self.sums, strict=True)
        return [not self._has_sum(parameter, then) for parameter, then in pairs]

    def _has_sum(self, parameter: torch.Tensor, then: float) -> bool:
        now = checksum(parameter)
        may_be_released = then in self._stored_sums and math.isclose(then, now, abs_tol=1e-6)
        return then == now or (may_be_released and then == checksum(parameter, at_once=True))

    def is_due(self) -> bool:
        """Returns whether the workers have to meet before the next step."""
        return self.is_first_step or self.sums is not None or self._has_grown()

    def _has_grown(self) -> bool:
        session = self._session
        can_grow = session.optimizer is not None or session.options.gradients_only
        return can_grow and session.parameters.have_grown(session.groups())

    def reclaim(self, is_certain: bool = False) -> None:
        """Gives a resumed worker its own weights again, if the checkpoint's model replaced them."""
        loaded, self._loaded = self._loaded, None
        if loaded is None or self.sums is None:
            return
        self.sums = loaded.sums
        if is_certain or loaded.is_of_model(self._sums()):
            loaded.give_to(self._session.parameters)
            self.sums = None

    def catch_up(self) -> None:
        """Takes over what the script has done to the model, before that is saved or averaged."""
        self.reclaim()
        self._session.parameters.read()
        self._start_from_model()

    def _start_from_model(self) -> None:
        """Weights loaded before the first step are the starting point, of DiLoCo's anchor too."""
        stepper = self._stepper
        if (
            stepper.steps == 0
            and stepper.phase is Phase.IDLE
            and not self._session.facts.defers_update
        ):
            stepper.restart()
            self.sums = None

    def before_step(self) -> None:
        """The engine's step is about to begin."""
        if self.is_first_step:
            self.reclaim()
            self._settle()
        if self.sums is not None:
            self._follow_load(any(self.changed()))

    def _settle(self) -> None:
        stepper, session = self._stepper, self._session
        lanes = session.next_lanes
        if session.membership is not None and session.team.lanes[1:]:
            lanes = session.team.gather(lambda: session.next_lanes)[0]
        if lanes != session.sharing.count:
            stepper.change_lanes(lanes, are_of_state=lanes == session.next_lanes)
        own = stepper.steps, not self.loss, self._has_weights, any(self.changed())
        rows = stepper.meet(_wire.FIRST_STEP, *own, stepper.tokens.are_given)
        steps, exact, have, loaded, weigh = zip(*rows, strict=True)
        stepper.tokens.agree(any(weigh))
        for worker, theirs in enumerate(steps):
            if theirs != steps[0]:
                raise RunError(
                    f"worker {worker} starts at step {theirs} and worker 0 at step {steps[0]}; "
                    "all workers load a state of the same step"
                )
        session.warm_up(stepper.tokens.are_weights)
        if any(have) and not all(have):
            x = session.parameters.x
            # The shards of a site must make equally many calls.
            for piece in [x] if session.membership else pieces(x):
                weights = piece.to("cpu", copy=True) if self._has_weights else piece
                session.wire.broadcast(weights, have.index(1))
            if not self._has_weights:
                session.parameters.write()
                self.sums = None
        if stepper.steps == 0:
            self._start_from_model()
            self._renew_anchor([True] * len(session.parameters.params))
        else:
            if not all(exact):
                if session.team.worker == exact.index(0):
                    _warnings.warn(f"the resume is not exact: {self.loss}")
                self._restart()
            pairs = zip(loaded, have, strict=True)
            self._follow_load(not any(have) or any(is_new and has for is_new, has in pairs))
        self.is_first_step, self.loss, self._has_weights = False, "", True

    def _anchor(self) -> torch.Tensor | None:
        """Returns the weights from which all workers have set out, if the method keeps them."""
        entries = self._stepper.entries()
        anchor = entries.get(_engine_state.ANCHOR)
        is_shared = _engine_state.ANCHOR in _engine_state.shared(entries, self._session.facts)
        return anchor if is_shared and isinstance(anchor, torch.Tensor) else None

    def _renew_anchor(self, changed: list[bool]) -> None:
        parameters, anchor = self._session.parameters, self._anchor()
        if anchor is None:
            return
        parts = zip(parameters.cut(anchor), parameters.cut(parameters.x), changed, strict=True)
        for start, weights, is_changed in parts:
            if is_changed:
                self._session.wire.mean(start.copy_(weights))

    def _restart(self) -> None:
        """Starts anew what each worker knows of the others, and keeps the rest."""
        stepper, session = self._stepper, self._session
        entries = stepper.entries()
        kept = on_host(_engine_state.portable(entries, session.facts), copy=True)
        if _engine_state.ANCHOR not in kept and _engine_state.others(entries, kept):
            session.wire.mean(session.parameters.x)  # Such state begins with equal workers.
            session.parameters.write()
        del entries  # They would keep the old engine's memory beside the new one's.
        stepper.restart()
        _engine_state.restore(session.engine, kept, whole=False)

    def _follow_load(self, has_changed: bool) -> None:
        changed, self.sums, facts = self.changed(), None, self._session.facts
        if has_changed and not (facts.workers_are_equal or facts.in_python):
            self._follow_new_weights(changed)

    def _follow_new_weights(self, changed: list[bool]) -> None:
        stepper, session = self._stepper, self._session
        if not _engine_state.others(stepper.entries(), ()):
            return
        self.check_before_joining("the model's load_state_dict()")
        stepper.meet(_wire.NEW_WEIGHTS)
        if self._anchor() is None:
            return self._restart()
        counts = session.wire.sum(torch.tensor(changed, dtype=torch.int32, device="cpu"))
        self._renew_anchor(counts.bool().tolist())

    def check_before_joining(self, call: str) -> None:
        if self._session.membership is not None and self._session.membership.has_joined:
            raise RunError(f"with site= or a history, {call} belongs before steps()")

    def grow(self, also: Collection[str] = ()) -> None:
        """Takes in the parameters that are trained by now, and those named in `also`."""
        if not (also or self._has_grown()):
            return
        stepper, session, old = self._stepper, self._session, self._session.parameters
        if session.membership is not None:
            raise ConfigError(
                "with site= or a history, the trained parameters stay the same; unfreeze and add "
                "them before Starling gets the model"
            )
        stepper.meet(_wire.NEW_PARAMETERS)
        session.parameters.read()
        entries = on_host(stepper.entries(), copy=True)  # A view keeps the whole engine alive.
        with session.failing():
            plan = session.plan_again(also)
            kept = self._kept_in_growth(entries)
            stepper.restart(plan)
            self._carry_over(old, entries, kept)
        if self.sums is not None:
            sums, new = dict(zip(old.names, self.sums, strict=True)), session.parameters
            self.sums = [sums.get(n, now) for n, now in zip(new.names, self._sums(), strict=True)]

    def _kept_in_growth(self, entries: _engine_state.Entries) -> list[str]:
        """Returns the vectors that go on. If others cannot, the workers start from their mean."""
        stepper, session, vectors = self._stepper, self._session, _engine_state.BY_TENSOR
        if not (lost := _engine_state.others(entries, vectors)):
            return [name for name in vectors if name in entries]
        session.wire.mean(session.parameters.x)
        session.parameters.write()
        if session.team.worker == 0 and stepper.steps > 0 and not self.is_first_step:
            _warnings.warn(
                "more parameters are trained now, so the workers restart from their mean, and this "
                f"state of the method starts anew: {', '.join(lost)}"
            )
        return [name for name in vectors if name in entries and name != _engine_state.ANCHOR]

    def _carry_over(self, old: Parameters, entries: _engine_state.Entries, kept: list[str]) -> None:
        session, new = self._session, self._session.parameters
        fresh: dict[str, Any] = self._stepper.entries()
        for entry in kept:
            parts = dict(zip(new.names, new.cut(fresh[entry]), strict=True))
            vector = entries[entry]
            assert isinstance(vector, torch.Tensor)
            for name, values in zip(old.names, old.cut(vector), strict=True):
                if name in parts:
                    parts[name].copy_(values)
        counters = {name: entries[name] for name in _engine_state.COUNTERS}
        _engine_state.restore(session.engine, counters, whole=False)
