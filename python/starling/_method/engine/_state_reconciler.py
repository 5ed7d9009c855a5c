"""Keeps the method's state right when a script resumes, loads weights or trains more parameters."""

import contextlib
import json
import math
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError, RunError
from starling._base.gpu._pieces import on_host
from starling._comm._communicator import Call
from starling._method.engine._final_average import FINAL_AVERAGE
from starling._method.engine._model_sync import ModelSync
from starling._method.engine._stepper import Phase, Stepper
from starling._method.plan import _engine_state
from starling._model._bytes import copy_changes
from starling._model._parameters import Parameters, checksum, local
from starling._stored._checksums import is_stored_checksum


class LoadedWeights:
    """A worker's saved weights, which the model of the same checkpoint may yet overwrite."""

    def __init__(
        self,
        parameters: Parameters,
        record: Mapping[str, Any],
        checksums_of_workers: Callable[[], list[list[float]]] | None,
    ) -> None:
        """Without `checksums_of_workers`, any model that is loaded counts as that checkpoint's."""
        # The record may share memory with the model.
        self._x = parameters.copy_to_host(record["parameters"])
        self._buffers = {k: v.to("cpu", copy=True) for k, v in record["buffers"].items()}
        self._checksums_of_workers = checksums_of_workers
        self._model_checksum: float | None = record.get("model_checksum")
        self.checksums = [checksum(part) for part in parameters.views_of(self._x)]
        # The workers' mean would recognize neither a compressed average nor one among sites.
        self._final_checksums = json.loads(record.get(FINAL_AVERAGE) or "null")
        # Under method="auto", a checkpoint's model may be the last outer model.
        self._outer_checksums: list[float] = []
        entries = record.get("engine", {})
        anchor = entries.get(_engine_state.ANCHOR)
        if _engine_state.INTERVAL_START in entries and _engine_state.fits(anchor, self._x):
            pairs = zip(parameters.views_of(anchor), parameters.params, strict=True)
            self._outer_checksums = [
                checksum(part.to(like.device, like.dtype)) for part, like in pairs
            ]

    def was_saved_with_other_model(self, checksums: list[float]) -> bool:
        """Beside an optimizer such as SGD, the model may be the only sign of an outdated record."""
        saved = self._model_checksum
        return saved is not None and not math.isclose(saved, sum(checksums), abs_tol=1e-9)

    def is_of_model(self, checksums: list[float]) -> bool:
        """Returns whether each tensor of a model is some worker's, or the mean of all."""
        is_known = checksums in (self.checksums, self._outer_checksums)
        if is_known or self._checksums_of_workers is None:
            return True
        of_workers = self._checksums_of_workers()
        # A checkpoint of one worker alone loses less by going on from the average.
        has_each_its_own = len({*map(tuple, of_workers)}) == len(of_workers)
        if has_each_its_own and checksums == self._final_checksums:
            return True
        for model_checksum, *worker_checksums in zip(checksums, *of_workers, strict=True):
            candidates = [*worker_checksums, sum(worker_checksums) / len(worker_checksums)]
            if not any(
                math.isclose(model_checksum, candidate, rel_tol=1e-5, abs_tol=1e-5)
                for candidate in candidates
            ):
                return False
        return True

    def copy_to(self, parameters: Parameters) -> None:
        parameters.assign(self._x)
        for name, buffer in parameters.buffers().items():
            buffer.copy_(self._buffers[name])


class StateReconciler:
    """Tracks a script's changes to the model, and adjusts the method's state before a step."""

    def __init__(self, stepper: Stepper) -> None:
        self._stepper = stepper
        self._session = stepper.session
        self.is_first_step = True  # since the start or a resume
        # What a resume has lost, in words, if it lacked part of this process's own state.
        self.inexact_reason = ""
        self.checksums: list[float] | None = None  # of the parameters, before weights were loaded
        self._stored_checksums: set[float] = set()  # those that came from a checkpoint
        self._has_weights = True  # False if the checkpoint had none for this worker
        self._loaded: LoadedWeights | None = None  # until the model is used
        self._resumes = 0
        self._before_sync: list[float] = []  # the checksums on both sides of `syncing`
        self._after_sync: list[float] = []

    def count_resume(self) -> int:
        self._resumes += 1
        return self._resumes

    def after_resume(
        self, loaded: LoadedWeights | None, inexact_reason: str, checksums: list[float] | None
    ) -> None:
        """Records a resume. `checksums` are those of a load that was pending at the save."""
        session = self._session
        self.is_first_step = True
        self.inexact_reason = inexact_reason
        self._has_weights = loaded is not None
        self._loaded = None if session.facts.replicated else loaded
        self.checksums = None
        if loaded is None:  # The anchor must be the model's weights, whenever they are loaded.
            self.checksums = [math.nan] * len(session.parameters.params)
        elif session.options.is_module:
            self.checksums = loaded.checksums  # As with DDP, the script loads the model by itself.
        else:
            loaded.copy_to(session.parameters)
        if checksums:
            self.restore_own_weights()
            self.checksums = checksums
            self._stored_checksums = set(checksums)

    def _checksums(self) -> list[float]:
        return [checksum(parameter) for parameter in self._session.parameters.params]

    @contextlib.contextmanager
    def syncing(self) -> Iterator[None]:
        """Encloses the averaging of loaded weights, which a resume is yet to recognize.

        It could not recognize their mean once that is rounded to 16 bits.
        """
        self._before_sync = self._checksums()
        yield
        self._after_sync = self._checksums()

    def before_load(self, *_: object) -> None:
        self._stepper.edit_watch.excuse()
        if self.checksums is None and self._stepper.phase is not Phase.AVERAGED:
            self.checksums = self._checksums()

    def changed(self) -> list[bool]:
        """Returns for each parameter whether load_state_dict() has changed it."""
        if self.checksums is None:
            return [False] * len(self._session.parameters.params)
        pairs = zip(self._session.parameters.params, self.checksums, strict=True)
        return [not self._has_checksum(parameter, expected) for parameter, expected in pairs]

    def _has_checksum(self, parameter: torch.Tensor, expected: float) -> bool:
        now = checksum(parameter)
        if expected == now:
            return True
        is_stored = expected in self._stored_checksums
        return is_stored and is_stored_checksum(expected, now, local(parameter))

    def is_due(self) -> bool:
        """Returns whether the workers need a collective call before the next step."""
        return self.is_first_step or self.checksums is not None or self._has_grown()

    def _has_grown(self) -> bool:
        session = self._session
        return session.optimizer is not None and session.parameters.have_grown(session.groups())

    def restore_own_weights(self, is_certain: bool = False) -> None:
        """Gives a resumed worker its own weights again, if the checkpoint's model replaced them."""
        loaded = self._loaded
        self._loaded = None
        if loaded is None or self.checksums is None:
            return
        self.checksums = loaded.checksums
        checksums = self._checksums()
        if checksums == self._after_sync:
            checksums = self._before_sync
        is_other = loaded.was_saved_with_other_model(checksums)
        if (is_certain and not is_other) or loaded.is_of_model(checksums):
            loaded.copy_to(self._session.parameters)
            self.checksums = None
        elif is_other and self._session.mesh.is_first:
            _warnings.warn(
                f"Starling's state of step {self._stepper.steps} was saved with other weights, and "
                "the run goes on from the loaded ones. If a job without Starling has trained them "
                "since, give its step to steps(total, start=step)"
            )

    def apply_script_changes(self) -> None:
        """Applies the script's changes to the model, before the model is saved or averaged."""
        self.restore_own_weights()
        self._session.parameters.read()
        self._start_from_model()

    def _start_from_model(self) -> None:
        """Starts the method, and DiLoCo's anchor, from weights loaded before the first step."""
        stepper = self._stepper
        if (
            stepper.steps == 0
            and stepper.phase is Phase.IDLE
            and not self._session.facts.defers_update
        ):
            stepper.restart()
            self.checksums = None

    def before_step(self) -> None:
        """Handles a start, a resume or loaded weights, just before the engine's step begins."""
        if self.is_first_step:
            self.restore_own_weights()
            self._agree_on_start()
        if self.checksums is not None:
            self._follow_load(any(self.changed()), self._session.model_sync())

    def _agree_on_start(self) -> None:
        stepper = self._stepper
        session = self._session
        lanes = session.next_lanes
        if session.facts.is_elastic and len(session.mesh.peer_groups) > 1:
            lanes = session.mesh.gather(lambda: session.next_lanes)[0]
        if lanes != session.exchange_layout.count:
            stepper.change_lanes(lanes, keeps_pending_step=lanes == session.next_lanes)
        rows = stepper.checked_barrier(
            Call.FIRST_STEP,
            stepper.steps,
            not self.inexact_reason,
            self._has_weights,
            any(self.changed()),
            stepper.tokens.are_given,
        )
        steps, exact, have_weights, loaded, give_tokens = zip(*rows, strict=True)
        stepper.tokens.agree(any(give_tokens))
        for worker, worker_steps in enumerate(steps):
            if worker_steps != steps[0]:
                raise RunError(
                    f"worker {worker} starts at step {worker_steps} and worker 0 at step "
                    f"{steps[0]}; all workers load a state of the same step"
                )
        session.warm_up(stepper.tokens.are_weights)
        sync = self._sync_for_start(rows)
        if any(have_weights) and not all(have_weights):
            weights = [*map(local, session.parameters.params)]
            sync.broadcast(weights, have_weights.index(1), receives=not self._has_weights)
            if not self._has_weights:
                session.parameters.reshard()
                session.parameters.read()
                self.checksums = None
        if stepper.steps == 0:
            self._start_from_model()
            self._reset_anchor([True] * len(session.parameters.params), sync)
        else:
            if not all(exact):
                if session.mesh.worker == exact.index(0):
                    _warnings.warn(f"the resume is not exact: {self.inexact_reason}")
                self._restart(sync)
            pairs = zip(loaded, have_weights, strict=True)
            has_new_weights = any(was_loaded and has_weights for was_loaded, has_weights in pairs)
            self._follow_load(not any(have_weights) or has_new_weights, sync)
        self.is_first_step = False
        self.inexact_reason = ""
        self._has_weights = True

    def _sync_for_start(self, reports: list[list[int]]) -> ModelSync:
        """Divides the traffic if the worker's processes have the same reports, and so act alike."""
        session = self._session
        sync = session.model_sync(
            divides=not (session.parameters.sharded or session.facts.replicated)
        )
        numbers = [number for report in reports for number in report]
        return sync if sync.do_replicas_agree(numbers) else session.model_sync()

    def _reset_anchor(self, changed: list[bool], sync: ModelSync) -> None:
        parameters = self._session.parameters
        anchor = self._stepper.outer_model()
        if anchor is None:
            return
        anchors = parameters.views_of(anchor)
        weights = parameters.weights()
        start = _engine_state.entries(self._session.engine).get(_engine_state.INTERVAL_START)
        starts = parameters.views_of(start) if isinstance(start, torch.Tensor) else []
        indices = [index for index, is_changed in enumerate(changed) if is_changed]
        for index in indices:
            copy_changes(weights[index], anchors[index])
        sync.mean([anchors[index] for index in indices])
        if starts:
            for index in indices:
                copy_changes(anchors[index], starts[index])

    def _restart(self, sync: ModelSync) -> None:
        """Resets the state that depends on other workers, and keeps the rest."""
        stepper = self._stepper
        session = self._session
        entries = stepper.entries()
        kept = on_host(_engine_state.portable(entries, session.facts), copy=True)
        if _engine_state.ANCHOR not in kept and _engine_state.tensors_except(entries, kept):
            sync.mean([session.parameters.x])  # Such state begins with equal workers.
            session.parameters.write()
        del entries  # They would keep the old engine's memory beside the new one's.
        stepper.restart()
        _engine_state.restore(session.engine, kept, whole=False)

    def _follow_load(self, has_changed: bool, sync: ModelSync) -> None:
        changed = self.changed()
        self.checksums = None
        facts = self._session.facts
        if has_changed and not (facts.workers_are_equal or facts.in_python):
            self._follow_new_weights(changed, sync)

    def _follow_new_weights(self, changed: list[bool], sync: ModelSync) -> None:
        stepper = self._stepper
        if not _engine_state.tensors_except(stepper.entries(), ()):
            return
        self.check_before_joining("the model's load_state_dict()")
        stepper.checked_barrier(Call.NEW_WEIGHTS)
        if self._stepper.outer_model() is None:
            self._restart(sync)
            return
        counts = self._session.comm.sum(torch.tensor(changed, dtype=torch.int32, device="cpu"))
        self._reset_anchor(counts.bool().tolist(), sync)

    def check_before_joining(self, call: str) -> None:
        if self._session.membership.has_joined:
            raise RunError(f"with site= or a history, {call} belongs before steps()")

    def grow(self, also: Collection[str] = ()) -> None:
        """Extends the plan to the parameters that are trained by now or named in `also`."""
        if not (also or self._has_grown()):
            return
        stepper = self._stepper
        session = self._session
        old = self._session.parameters
        if session.facts.is_elastic:
            raise ConfigError(
                "with site= or a history, the trained parameters stay the same; unfreeze and add "
                "them before Starling gets the model. To keep some fixed for a while, give them a "
                "parameter group whose learning rate is 0 until then"
            )
        stepper.checked_barrier(Call.NEW_PARAMETERS)
        session.parameters.read()
        entries = on_host(stepper.entries(), copy=True)  # A view keeps the whole engine alive.
        with session.abort_on_error():
            plan = session.plan_again(also)
            kept = self._kept_in_growth(entries)
            stepper.restart(plan)
            self._carry_over(old, entries, kept)
        if self.checksums is not None:
            checksums = dict(zip(old.names, self.checksums, strict=True))
            new = session.parameters
            self.checksums = [
                checksums.get(name, now)
                for name, now in zip(new.names, self._checksums(), strict=True)
            ]

    def _kept_in_growth(self, entries: _engine_state.Entries) -> list[str]:
        """Returns the state vectors to keep. If any is lost, workers restart from their mean."""
        session = self._session
        vectors = _engine_state.BY_TENSOR
        # The row weights follow anew from the next exchange.
        harmless = *vectors, *_engine_state.OVERLAP_COUNTERS, _engine_state.ROW_WEIGHTS
        lost = _engine_state.tensors_except(entries, harmless)
        if not lost:
            return [name for name in vectors if name in entries]
        session.model_sync().mean([session.parameters.x])
        session.parameters.write()
        if session.mesh.worker == 0 and self._stepper.steps > 0 and not self.is_first_step:
            _warnings.warn(
                "more parameters are trained now, so the workers restart from their mean, and this "
                f"state of the method starts anew: {', '.join(lost)}"
            )
        return [name for name in vectors if name in entries and name != _engine_state.ANCHOR]

    def _carry_over(self, old: Parameters, entries: _engine_state.Entries, kept: list[str]) -> None:
        new = self._session.parameters
        fresh = self._stepper.entries()
        for entry in kept:
            new_vector = fresh[entry]
            assert isinstance(new_vector, torch.Tensor)
            parts = dict(zip(new.names, new.views_of(new_vector), strict=True))
            vector = entries[entry]
            assert isinstance(vector, torch.Tensor)
            for name, values in zip(old.names, old.views_of(vector), strict=True):
                if name in parts:
                    parts[name].copy_(values)
        names = entries.keys() & (_engine_state.COUNTERS | _engine_state.OVERLAP_COUNTERS)
        counters = {name: entries[name] for name in names}
        _engine_state.restore(self._session.engine, counters, whole=False)
