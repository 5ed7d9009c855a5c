"""should_stop(): collects a script's requests, and agrees on the last step within the job."""

from collections.abc import Callable

from starling._base import _loader_workers
from starling._comm._stop_agreement import StopAgreement
from starling._method.engine._membership import StopRequest
from starling._method.engine._session import Session


class Stop:
    """Its methods take the count of `updates`, which is equal whatever the optimizers are."""

    def __init__(self, base: Session) -> None:
        self._base = base
        self._agreement: StopAgreement | None = None
        self._polls: list[tuple[int, Callable[[], object]]] = []  # of the latest step
        self._poll_before_start: Callable[[], object] | None = None
        self._calls = 0

    def request(
        self, requested: bool | Callable[[], object], all_sites: bool, updates: int
    ) -> StopRequest:
        self._calls += 1
        if self._calls.bit_count() == 1:
            _loader_workers.warn_if_unprotected()
        if not callable(requested):
            self._poll_before_start = None
            return StopRequest(bool(requested), None, all_sites)
        # A framework and its script may each pass a function.
        self._polls = [(step, earlier) for step, earlier in self._polls if step == updates]
        self._polls.append((updates, requested))
        self._poll_before_start = self._poll
        return StopRequest(bool(requested()), self._poll, all_sites)

    def _poll(self) -> bool:
        return any(poll() for _, poll in self._polls)

    def hand_to(self, session: Session) -> None:
        """Lets a training that starts ask the script, while it waits for the other sites."""
        if self._poll_before_start is not None:
            request = StopRequest(False, self._poll_before_start, False)
            session.membership.should_stop(request, lambda _: False)

    def stops_job(self, requested: bool, step: int, updates: int) -> bool:
        facts = self._base.facts
        if self._agreement is None:
            self._agreement = StopAgreement(self._base.mesh, facts.timeout)
        is_common = facts.sync_seconds is None or step % facts.every_steps == 0
        return self._agreement.is_due(requested, updates, is_common)

    def after_join(self, updates: int) -> None:
        if self._agreement is not None:
            self._agreement.after_join(updates)

    def close(self) -> None:
        self._poll_before_start = None
        self._polls = []
        if self._agreement is not None:
            self._agreement.close()
