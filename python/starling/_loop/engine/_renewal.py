"""Keeps the method's state right when a script resumes, loads weights or trains more parameters."""

import dataclasses
import math
from collections.abc import Collection
from typing import TYPE_CHECKING, Any

import torch

from starling._comm import _wire
from starling._errors import ConfigError, RunError
from starling._loop.engine import _engine_state
from starling._loop.engine._loop_plan import Plan
from starling._loop.engine._phase import Phase
from starling._loop.model import _audits
from starling._loop.model._parameters import checksum, local

if TYPE_CHECKING:
    from starling._loop.checkpoints._resume import Loaded
    from starling._loop.engine._stepper import Stepper


@dataclasses.dataclass
class Renewal:
    """Collects what has happened to a stepper's model, and acts on it before the next step."""

    _stepper: "Stepper"
    is_first_step: bool = True  # since the start or a resume
    is_exact: bool = True  # False if this process has resumed from less than its own state
    has_weights: bool = True  # False if the checkpoint had none for this worker
    loss: str = ""  # what such a resume has lost, in words
    loaded: "Loaded | None" = None  # this worker's saved weights, until the model is used
    sums: list[float] | None = None  # of the parameters, before weights were loaded into the model
    resumes: int = 0

    def _sums(self) -> list[float]:
        return [checksum(parameter) for parameter in self._stepper.parameters.params]

    def before_load(self, *_: Any) -> None:
        if self.sums is None and self._stepper.phase is not Phase.AVERAGED:
            self.sums = self._sums()

    def changed(self) -> list[bool]:
        """Returns for each parameter whether load_state_dict() has changed it."""
        if self.sums is None:
            return [False] * len(self._stepper.parameters.params)
        return [then != now for then, now in zip(self.sums, self._sums(), strict=True)]

    def is_due(self) -> bool:
        """Returns whether the workers have to meet before the next step."""
        return self.is_first_step or self.sums is not None or self._has_grown()

    def _has_grown(self) -> bool:
        stepper = self._stepper
        can_grow = stepper.optimizer is not None or stepper.options.gradients_only
        return can_grow and stepper.parameters.have_grown(stepper.groups())

    def reclaim(self) -> None:
        """Gives a resumed worker its own weights again, if the checkpoint's model replaced them."""
        loaded, self.loaded = self.loaded, None
        if loaded is None or self.sums is None:
            return
        self.sums, now = loaded.sums, self._sums()
        if loaded.is_certain or now == loaded.sums or _is_among(now, loaded.sums_of_workers()):
            loaded.give_to_model()
            self.sums = None

    def start_from_model(self) -> None:
        """Weights loaded before the first step are the starting point, of DiLoCo's anchor too."""
        stepper = self._stepper
        if stepper.steps == 0 and stepper.phase is Phase.IDLE and not stepper.defers:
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
        stepper = self._stepper
        own = stepper.steps, self.is_exact, self.has_weights, any(self.changed())
        rows = stepper.meet(_wire.FIRST_STEP, *own, stepper.tokens.are_given)
        steps, exact, have, loaded, weigh = zip(*rows, strict=True)
        stepper.tokens.are_weights |= stepper.tokens.are_taken and any(weigh)
        for worker, theirs in enumerate(steps):
            if theirs != steps[0]:
                raise RunError(
                    f"worker {worker} starts at step {theirs} and worker 0 at step {steps[0]}; "
                    "all workers load a state of the same step"
                )
        if any(have) and not all(have):
            weights = stepper.parameters.x.clone()
            stepper.wire.broadcast(weights, have.index(1))
            if not self.has_weights:
                stepper.parameters.x.copy_(weights)
                stepper.parameters.write()
                self.sums = None
        if stepper.steps == 0:
            self.start_from_model()
            if not stepper.options.legacy:
                self._renew_anchor([True] * len(stepper.parameters.params))
        else:
            if not all(exact):
                if stepper.team.worker == exact.index(0):
                    _audits.warn(f"the resume is not exact: {self.loss}")
                self._restart()
            pairs = zip(loaded, have, strict=True)
            self._follow_load(not any(have) or any(is_new and has for is_new, has in pairs))
        self.is_first_step, self.is_exact, self.has_weights = False, True, True

    def _anchor(self) -> torch.Tensor | None:
        """Returns the weights from which all workers have set out, if the method keeps them."""
        entries = self._stepper.entries()
        anchor = entries.get(_engine_state.ANCHOR)
        is_shared = _engine_state.ANCHOR in _engine_state.shared(entries, self._stepper.facts)
        return anchor if is_shared and isinstance(anchor, torch.Tensor) else None

    def _renew_anchor(self, changed: list[bool]) -> None:
        parameters, anchor = self._stepper.parameters, self._anchor()
        if anchor is None:
            return
        parts = zip(parameters.cut(anchor), parameters.cut(parameters.x), changed, strict=True)
        for start, weights, is_changed in parts:
            if is_changed:
                self._stepper.wire.mean(start.copy_(weights))

    def _restart(self) -> None:
        """Starts anew what each worker knows of the others, and keeps the rest."""
        stepper = self._stepper
        entries = stepper.entries()
        kept = _engine_state.portable(entries, stepper.facts)
        if _engine_state.ANCHOR not in kept and _engine_state.others(entries, kept):
            stepper.wire.mean(stepper.parameters.x)  # Such state begins with equal workers.
            stepper.parameters.write()
        stepper.restart()
        _engine_state.restore(stepper.engine, kept, whole=False)

    def _follow_load(self, has_changed: bool) -> None:
        stepper, facts = self._stepper, self._stepper.facts
        changed, self.sums = self.changed(), None
        if stepper.options.legacy or facts["workers_are_equal"] or facts["in_python"]:
            return
        if not has_changed or not _engine_state.others(stepper.entries(), ()):
            return
        self.check_before_joining("the model's load_state_dict()")
        stepper.meet(_wire.NEW_WEIGHTS)
        if self._anchor() is None:
            return self._restart()
        counts = stepper.wire.sum(torch.tensor(changed, dtype=torch.int32, device="cpu"))
        self._renew_anchor(counts.bool().tolist())

    def check_before_joining(self, call: str) -> None:
        if self._stepper.membership is not None and self._stepper.membership.has_joined:
            raise RunError(f"with site= or a history, {call} belongs before steps()")

    def grow(self, also: Collection[str] = ()) -> None:
        """Takes in the parameters that are trained by now, and those named in `also`."""
        if not (also or self._has_grown()):
            return
        stepper, old = self._stepper, self._stepper.parameters
        if stepper.membership is not None:
            raise ConfigError(
                "with site= or a history, the trained parameters stay the same; unfreeze and add "
                "them before Starling gets the model"
            )
        stepper.meet(_wire.NEW_PARAMETERS)
        stepper.read()
        entries = stepper.entries()
        plans = []

        def plan() -> dict[str, Any]:
            arguments = stepper.model, stepper.optimizer, stepper.groups(), {*old.names, *also}
            plans.append(Plan(stepper.team, stepper.options, *arguments))
            return plans[0].agreement()

        with stepper.failing():
            stepper.team.agree(plan)
            kept = self._kept_in_growth(entries)
            stepper.stop_engine()
            stepper.unhook()
            stepper.use(plans[0])
            new = stepper.parameters
            for name, parameter in zip(new.names, new.params, strict=True):
                if name not in old.names:
                    stepper.wire.mean(local(parameter))
            stepper.start()
            self._carry_over(old, entries, kept)
        if self.sums is not None:
            sums = dict(zip(old.names, self.sums, strict=True))
            self.sums = [sums.get(n, now) for n, now in zip(new.names, self._sums(), strict=True)]

    def _kept_in_growth(self, entries: _engine_state.Entries) -> list[str]:
        """Returns the vectors that go on. If others cannot, the workers start from their mean."""
        stepper, vectors = self._stepper, _engine_state.BY_TENSOR
        if not (lost := _engine_state.others(entries, vectors)):
            return [name for name in vectors if name in entries]
        stepper.wire.mean(stepper.parameters.x)
        stepper.parameters.write()
        if stepper.team.worker == 0 and stepper.steps > 0 and not self.is_first_step:
            _audits.warn(
                "more parameters are trained now, so the workers restart from their mean, and this "
                f"state of the method starts anew: {', '.join(lost)}"
            )
        return [name for name in vectors if name in entries and name != _engine_state.ANCHOR]

    def _carry_over(self, old: Any, entries: _engine_state.Entries, kept: list[str]) -> None:
        stepper, new = self._stepper, self._stepper.parameters
        fresh: dict[str, Any] = stepper.entries()
        for entry in kept:
            parts = dict(zip(new.names, new.cut(fresh[entry]), strict=True))
            for name, values in zip(old.names, old.cut(entries[entry]), strict=True):
                if name in parts:
                    parts[name].copy_(values)
        counters = {name: entries[name] for name in _engine_state.COUNTERS}
        _engine_state.restore(stepper.engine, counters, whole=False)


def _is_among(sums: list[float], of_workers: list[list[float]]) -> bool:
    """Returns whether each tensor is some worker's, or the mean of all."""
    for own, *theirs in zip(sums, *of_workers, strict=True):
        candidates = [*theirs, sum(theirs) / len(theirs)]
        if not any(math.isclose(own, one, rel_tol=1e-5, abs_tol=1e-5) for one in candidates):
            return False
    return True
