"""Warns of a script that treats its workers as equal, under a method that lets them drift apart.

The workers compare through torch.distributed's store, so no local step waits for another worker.
"""

import dataclasses
import json
from collections.abc import Callable

from starling._base import _torch_internals, _warnings
from starling._base._errors import RunError
from starling._comm._store import JobStore, poll, with_timeout
from starling._method import _checks
from starling._method.engine._averaging import Averager
from starling._method.engine._stepper import Phase, Stepper
from starling._method.plan._loop_plan import learning_rate
from starling._model import _hooks
from starling._stepping._frozen_drift import FrozenDriftCheck

_RATES_EVERY = 256
_TIMEOUT_SECONDS = 2.0  # for the other workers to report how they ended
_UNEQUAL_END = (
    "training has ended after {} steps with a different model in each worker, and the result of a "
    "run is their average. What the script has saved or evaluated is one worker's model; call "
    "average() in all processes before that"
)
_OWN_MODEL_SAVED = (
    "the model's state_dict() after {} steps holds one worker's weights, and not the average that "
    "is the result of a run. To save that in the loop, let all processes enter `with "
    "model.averaged():` around the save"
)


@dataclasses.dataclass
class EndReport:
    """What the first process needs to judge how the run has ended. It outlives the training."""

    store: JobStore
    workers: int
    facts: list[str]  # All is well if one of them holds in every worker.
    warning: str
    line: _warnings.Line | None

    def _holds_in_all(self, fact: str) -> bool:
        return self.store.count(f"end/{fact}") == self.workers

    def _is_all_well(self) -> bool:
        poll(lambda: self._holds_in_all("all"), _TIMEOUT_SECONDS)
        return any(map(self._holds_in_all, self.facts))

    def warn_of_own_model(self) -> None:
        if not self.facts or not with_timeout(self._is_all_well, 2 * _TIMEOUT_SECONDS):
            _warnings.warn(self.warning, self.line)


class ReplicaDriftCheck:
    """Refuses different learning rates, and warns if one worker's model may pass for the result."""

    def __init__(
        self, stepper: Stepper, averager: Averager, synchronized: Callable[[], set[int]]
    ) -> None:
        self._frozen_check = FrozenDriftCheck(stepper.session, synchronized)
        self._stepper = stepper
        self._averager = averager
        self._session = stepper.session
        self._line = _warnings.script_line()  # At exit no script is running.
        self._rates: list[float] = []
        self._compared_key = ""
        # The step of the latest event of each kind, or -1.
        self._stepped_at = -1
        self._averaged_at = -1
        self._saved_at = -1  # the optimizer's state
        self._stopped_at = -1
        self._own_model_saved_at = -1
        self._is_average_saved_since = False
        self._hook = _hooks.after_save(self._session.model, _hooks.weakly(self._after_model_save))

    def close(self) -> None:
        self._hook.remove()

    def _after_model_save(self, *_: object) -> None:
        # torch.distributed.checkpoint would piece the model together from several workers' tensors.
        _torch_internals.save_from_lowest_rank()
        stepper = self._stepper
        if self._stepped_at < 0 or self._session.has_ended:
            return
        is_average = stepper.is_average or stepper.phase is Phase.AVERAGED
        self._is_average_saved_since = (
            is_average or self._averager.has_ended_with_average or self._follows_exact_average()
        )
        if not self._is_average_saved_since:
            self._own_model_saved_at = stepper.steps

    def after_step(self) -> None:
        if self._stepped_at < 0:
            self._frozen_check.start()
        self._stepped_at = self._stepper.steps
        self._averaged_at = -1
        self._rates = [*map(learning_rate, self._session.groups())]
        is_power_of_two = self._stepped_at & (self._stepped_at - 1) == 0
        if is_power_of_two or self._stepped_at % _RATES_EVERY == 0:
            self._check_rates()

    def after_average(self) -> None:
        if self._averaged_at != self._stepper.steps:
            self._averaged_at = self._stepper.steps
            self._frozen_check.compare()
            self._warn_of_rates(None)

    def after_save(self) -> None:
        self._saved_at = self._stepper.steps

    def after_stop(self) -> None:
        self._stopped_at = self._stepper.steps

    def _peer_store(self) -> JobStore:
        """Returns the part of the store that this process shares with its peer ranks."""
        return self._session.comm.progress.store.scoped(str(self._session.mesh.rank_in_worker))

    def _check_rates(self) -> None:
        options = self._session.options
        is_each_on_its_own = options.names_workers and options.group is None
        if is_each_on_its_own or self._session.mixes_sgd_with_others:  # They are meant to differ.
            self._warn_of_rates(None)
        elif difference := self._compare_rates():
            with self._session.abort_on_error():
                raise RunError(f'{difference}. If they are meant to differ, pass group="process"')

    def _warn_of_rates(self, line: _warnings.Line | None) -> None:
        """At an average or the end, an error would keep the script from saving its result."""
        store = self._session.comm.progress.store
        if (difference := self._compare_rates()) and with_timeout(
            lambda: store.add("rates/told")
        ) == 1:
            _warnings.warn(difference, line)

    def _compare_rates(self) -> str:
        """Says how the rates differ from those of the first worker that reached this step."""
        session = self._session
        if not self._rates or session.mesh.workers == 1:
            return ""
        progress = session.comm.progress
        rates = [f"{rate:.6g}" for rate in self._rates]
        store = self._peer_store()
        key = f"rates/{progress.calls}/{self._stepped_at}"
        if key == self._compared_key:
            return ""
        self._compared_key = key

        def find_mismatch() -> tuple[int, str, str] | None:
            report = json.dumps([session.mesh.worker, rates])
            worker, peer_rates = json.loads(store.first_of(key, report, session.mesh.workers))
            for rate, peer_rate in zip(rates, peer_rates, strict=False):
                if rate != peer_rate:
                    return worker, rate, peer_rate
            return None

        mismatch = with_timeout(find_mismatch)
        if mismatch is None:
            return ""
        worker, rate, peer_rate = mismatch
        return (
            f"the workers' learning rates differ: in step {self._stepped_at} worker "
            f"{session.mesh.worker} has {rate} and worker {worker} has {peer_rate}. Their models "
            "differ, so give a scheduler such as ReduceLROnPlateau a metric from inside "
            "averaged(), or one that is all-reduced"
        )

    def before_end(self, at_exit: bool) -> EndReport | None:
        """Tells the other workers which model this one ends with, and what it has saved."""
        session = self._session
        steps = self._stepper.steps
        if self._stepped_at < 0 or session.has_ended:
            return None
        line = _warnings.script_line() or self._line
        facts = [f"checkpoint {self._saved_at}"]
        is_averaged = self._averaged_at == steps
        if not is_averaged:
            self._warn_of_rates(line)
            self._frozen_check.compare()
            fingerprint = _checks.fingerprints(session.parameters.params, by_sample=True).sum()
            facts.append(f"model {float(fingerprint):.7g}")
        store = self._peer_store()

        def publish() -> None:
            for fact in *facts, "all":
                store.add(f"end/{fact}")

        with_timeout(publish)
        if not session.mesh.is_first:
            return None
        is_site = session.options.site is not None
        if is_averaged or (is_site and self._follows_exact_average()):
            saved_at = self._own_model_saved_at
            if saved_at < 0 or (saved_at < steps and self._is_average_saved_since):
                return None
            warning = _OWN_MODEL_SAVED.format(saved_at)
        else:
            saved_at = steps
            warning = _UNEQUAL_END.format(steps)
        checkpoint, *equal_models = facts
        # Many scripts for DDP call state_dict() in every process, and write it in rank 0 alone.
        is_deliberate = self._stopped_at == saved_at or not at_exit
        is_checkpoint = self._saved_at == saved_at and (
            is_deliberate or (is_averaged and self._is_average_saved_since)
        )
        if is_site:  # The other sites have other stores, so nothing is known to hold for all.
            return None if is_checkpoint else EndReport(store, 1, [], warning, line)
        excuses = [checkpoint, *equal_models] if is_checkpoint else equal_models
        return EndReport(store, session.mesh.workers, excuses, warning, line)

    def _follows_exact_average(self) -> bool:
        """Whether the last step has given all workers the same model."""
        facts = self._session.facts
        if self._stepper.steps % facts.every_steps != 0:
            return False
        # Fragments and `blend` leave a worker's weights apart from the anchor.
        is_partial = facts.algorithm_number("fragments") > 1 or facts.algorithm_number("blend") > 0
        return facts.has_outer_step and not (facts.stays_in_flight or is_partial)
