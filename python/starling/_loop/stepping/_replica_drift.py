"""Warns of a script that treats its workers as equal, under a method that lets them drift apart.

The workers compare through torch.distributed's store, so no local step waits for another worker.
"""

import dataclasses
import json
from collections.abc import Callable

import torch

from starling import _warnings
from starling._comm._store import JobStore, poll, with_timeout
from starling._loop.engine._stepper import Stepper
from starling._loop.model import _checks
from starling._loop.plan import _engine_state
from starling._loop.plan._loop_plan import learning_rate
from starling._loop.stepping._frozen_drift import FrozenDriftCheck

_RATES_EVERY = 256
_TIMEOUT_SECONDS = 2.0  # for the other workers to report how they ended


@dataclasses.dataclass
class EndReport:
    """What the first process needs to compare the final models. It outlives the training."""

    store: JobStore
    workers: int
    facts: list[str]  # All is well if one of them holds in every worker.
    steps: int
    line: _warnings.Line | None

    def _holds_in_all(self, fact: str) -> bool:
        return self.store.count(f"end/{fact}") == self.workers

    def _is_equal_or_saved(self) -> bool:
        poll(lambda: self._holds_in_all("all"), _TIMEOUT_SECONDS)
        return any(map(self._holds_in_all, self.facts))

    def warn_if_unequal(self) -> None:
        if not with_timeout(self._is_equal_or_saved, 2 * _TIMEOUT_SECONDS):
            _warnings.warn(
                f"training has ended after {self.steps} steps with a different model in each "
                "worker, and the result of a run is their average. What the script has saved or "
                "evaluated is one worker's model; call average() in all processes before that",
                self.line,
            )


class ReplicaDriftCheck:
    """Warns if workers use different learning rates, or end training with unaveraged models."""

    def __init__(self, stepper: Stepper, synchronized: Callable[[], set[int]]) -> None:
        self._frozen_check = FrozenDriftCheck(stepper.session, synchronized)
        self._stepper = stepper
        self._session = stepper.session
        self._line = _warnings.script_line()  # At exit no script is running.
        self._rates: list[float] = []
        self._has_found_rate_mismatch = False
        # The step of the latest event of each kind, or -1.
        self._stepped_at = -1
        self._averaged_at = -1
        self._saved_at = -1
        self._stopped_at = -1

    def after_step(self) -> None:
        if self._stepped_at < 0:
            self._frozen_check.start()
        self._stepped_at = self._stepper.steps
        self._averaged_at = -1
        self._saved_at = -1
        self._rates = [*map(learning_rate, self._session.groups())]
        is_power_of_two = self._stepped_at & (self._stepped_at - 1) == 0
        if is_power_of_two or self._stepped_at % _RATES_EVERY == 0:
            self._compare_rates(None)

    def after_average(self) -> None:
        if self._averaged_at != self._stepper.steps:
            self._averaged_at = self._stepper.steps
            self._frozen_check.compare(self._peer_store(), self._stepper.steps)
            self._compare_rates(None)

    def after_save(self) -> None:
        self._saved_at = self._stepper.steps

    def after_stop(self) -> None:
        self._stopped_at = self._stepper.steps

    def _peer_store(self) -> JobStore:
        """Returns the part of the store that this process shares with its peer ranks."""
        return self._session.comm.progress.store.scoped(str(self._session.mesh.rank_in_worker))

    def _compare_rates(self, line: _warnings.Line | None) -> None:
        """Compares the learning rates with those of the first worker that reached this step."""
        session = self._session
        if self._has_found_rate_mismatch or not self._rates or session.mesh.workers == 1:
            return
        progress = session.comm.progress
        rates = [f"{rate:.6g}" for rate in self._rates]
        store = self._peer_store()
        key = f"rates/{progress.calls}/{self._stepped_at}"

        def find_mismatch() -> tuple[int, str, str] | None:
            report = json.dumps([session.mesh.worker, rates])
            worker, peer_rates = json.loads(store.set_if_absent(key, report))
            for rate, peer_rate in zip(rates, peer_rates, strict=False):
                if rate != peer_rate:
                    self._has_found_rate_mismatch = True
                    is_first_to_warn = progress.store.add("rates/told") == 1
                    return (worker, rate, peer_rate) if is_first_to_warn else None
            return None

        mismatch = with_timeout(find_mismatch)
        if mismatch is not None:
            worker, rate, peer_rate = mismatch
            _warnings.warn(
                f"the workers' learning rates differ: in step {self._stepped_at} worker "
                f"{session.mesh.worker} has {rate} and worker {worker} has {peer_rate}. Their "
                "models differ, so give a scheduler such as ReduceLROnPlateau a metric from inside "
                "averaged(), or one that is all-reduced",
                line,
            )

    def before_end(self, at_exit: bool) -> EndReport | None:
        """Tells the other workers which model this one ends with, and whether it was saved."""
        stepper = self._stepper
        session = self._session
        if self._stepped_at < 0 or self._averaged_at == stepper.steps or session.has_ended:
            return None
        self._compare_rates(_warnings.script_line() or self._line)
        self._frozen_check.compare(self._peer_store(), stepper.steps)
        fingerprint = _checks.fingerprints(session.parameters.params, by_sample=True).sum()
        # Many scripts for DDP call state_dict() in every process, and write it in rank 0 alone.
        is_saved = self._saved_at == stepper.steps and (
            self._stopped_at == stepper.steps or not at_exit
        )
        facts = [f"model {float(fingerprint):.7g}"]
        if is_saved:
            facts.append("saved")
        store = self._peer_store()

        def publish() -> None:
            for fact in *facts, "all":
                store.add(f"end/{fact}")

        with_timeout(publish)
        is_site = session.options.site is not None
        if not session.mesh.is_first or (is_site and (is_saved or self._follows_exact_average())):
            return None
        line = _warnings.script_line() or self._line
        # The other sites have other stores, so nothing is known to hold for all.
        return EndReport(store, session.mesh.workers, [] if is_site else facts, stepper.steps, line)

    def _follows_exact_average(self) -> bool:
        """Whether the last step has given all sites the same model."""
        session = self._session
        facts = session.facts
        if self._stepper.steps % facts.every_steps != 0:
            return False
        if facts.has_topology or facts.stays_in_flight:
            return False
        # Fragments and `blend` leave a site's weights apart from the anchor.
        anchor = _engine_state.entries(session.engine).get(_engine_state.ANCHOR)
        return not isinstance(anchor, torch.Tensor) or session.parameters.equal(anchor)
