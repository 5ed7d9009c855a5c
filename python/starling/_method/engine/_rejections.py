"""What a worker does and says when outer steps leave out somebody's pseudo-gradient."""

import collections
import contextlib
import sys

from starling._base import _warnings
from starling._base._errors import RunError
from starling._method._checks import DIVERGENCE_REMEDY
from starling._method.engine._session import Session

# Under method="auto", the run fails once each member was rejected in so many turns in a row.
_MOST_IN_A_ROW = 32
_MOST_AT_A_SAVE = 16
_MOST_AT_A_SECOND_SAVE = 4

_STEPS_BETWEEN_BUFFER_BACKUPS = 50
_TURNS_OF_MEAN_WEIGHT = 50
_NOTABLE_SHARE = 0.05  # of a worker's turns, if they are discarded
_MESSAGE_SPACING = 100  # A message is repeated when its count has grown by this factor.

_ADVICE_BY_FIELD = {
    "spike_factor": 'turn rejection off with set={"algorithm.config.spike_factor": 0}',
    "reject_above": "leave out algorithm.config.reject_above",
}


class RejectionHandler:
    """Repairs a rejected worker, tells all sites, and ends a run in which nobody counts."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._own_rejections = 0
        self._told: dict[int, int] = collections.defaultdict(int)  # the last count, by worker
        self._all_in_a_row = 0
        self._saved_at: int | None = None  # while all are rejected
        self._backed_up_at: int | None = None
        self._screened_turns = 0
        self._has_told_of_share = False
        self._turns = 0
        self._mean_weight = 0.0

    def after_outer_step(self, steps: int, was_rejected: bool) -> None:
        session = self._session
        self._screened_turns += 1
        if was_rejected:
            self._restart_worker(steps)
        elif (
            self._backed_up_at is None
            or steps - self._backed_up_at >= _STEPS_BETWEEN_BUFFER_BACKUPS
        ):
            self._backed_up_at = steps
            session.buffers.backup.renew()
        if session.options.site is not None:
            self._publish_contribution()
            self._tell_of_others(steps)
        self._all_in_a_row = self._count_all_in_a_row(was_rejected)
        if not self._all_in_a_row:
            self._saved_at = None
        self._check_progress(_MOST_IN_A_ROW)

    def _count_all_in_a_row(self, was_rejected: bool) -> int:
        """Counts up to the previous turn, which all members know, so that they fail together."""
        session = self._session
        engine = session.engine
        in_a_row = engine.rejections_in_a_row()
        if not in_a_row:
            return 0
        screened = engine.rejections_by_worker()[session.plan.worker]
        knows_this_turn = was_rejected and screened == engine.rejections()
        return max(0, min(in_a_row[one] for one in session.membership.members) - knows_this_turn)

    def before_save(self, steps: int) -> None:
        """Keeps checkpoints of a model that nobody can train from replacing the earlier ones."""
        is_second = self._saved_at not in (None, steps)
        self._check_progress(_MOST_AT_A_SECOND_SAVE if is_second else _MOST_AT_A_SAVE)
        if self._all_in_a_row and self._saved_at is None:
            self._saved_at = steps

    def before_result(self) -> None:
        self._check_progress(_MOST_AT_A_SAVE)

    def at_end(self) -> None:
        """Says once if much of this worker's training was discarded."""
        session = self._session
        is_notable = self._own_rejections > _NOTABLE_SHARE * self._screened_turns
        if not is_notable or self._has_told_of_share or session.mesh.rank_in_worker != 0:
            return
        self._has_told_of_share = True
        share = self._own_rejections / self._screened_turns
        options = [
            advice
            for field, advice in _ADVICE_BY_FIELD.items()
            if session.facts.algorithm_number(field)
        ]
        remedy = f". If its data are sound, {' and '.join(options)}" if options else ""
        _warnings.warn(
            f"the outer steps have discarded {self._own_rejections} of the {self._screened_turns} "
            f"turns of {session.name_of(session.plan.worker)} ({share:.0%}), which were too large "
            f"or not finite, so the model has not learned from them{remedy}"
        )

    def _check_progress(self, limit: int) -> None:
        if self._all_in_a_row >= limit and self._session.plan.asked.is_auto:
            # A slower member would otherwise miss this one's last turn, and report a lost peer.
            with contextlib.suppress(RunError):
                self._session.quiesce()
            raise RunError(
                f"every member was rejected in its last {self._all_in_a_row} outer steps, because "
                "its steps were not finite or far too large, so the run has diverged. Check the "
                "data, or resume from an earlier checkpoint with half the learning rate"
            )

    def _is_news(self, worker: int, count: int) -> bool:
        if count < max(1, _MESSAGE_SPACING * self._told[worker]):
            return False
        self._told[worker] = count
        return True

    def _restart_worker(self, steps: int) -> None:
        session = self._session
        self._own_rejections += 1
        if session.optimizer is not None:
            session.optimizer.state.clear()
        session.buffers.backup.repair(after_spike=True)
        worker = session.plan.worker
        if session.mesh.rank_in_worker == 0 and self._is_news(worker, self._own_rejections):
            remedy = DIVERGENCE_REMEDY
            if session.plan.asked.is_auto:
                remedy = "check its data, clip its gradients, or halve the learning rate"
            _warnings.warn(
                f"{session.name_of(worker)} got no weight in step {steps - 1}, because its "
                "pseudo-gradient was not finite or too large (reject_above, spike_factor). It "
                "restarts from the others' model, with a fresh inner optimizer. This is its "
                f"rejection number {self._own_rejections}, and metrics() counts further ones. If "
                f"this recurs, {remedy}"
            )

    def _tell_of_others(self, steps: int) -> None:
        session = self._session
        for site, count in enumerate(session.engine.rejections_by_worker()):
            if count and site != session.plan.worker and session.mesh.is_first:
                if self._is_news(site, count):
                    text = (
                        f"site {site} was rejected in {count} of the outer steps up to step "
                        f"{steps - 1}, because its steps were not finite or too large. `starling "
                        "status` shows each site's weight and rejections"
                    )
                    print(f"starling: {text}\n", end="", file=sys.stderr, flush=True)

    def _publish_contribution(self) -> None:
        session = self._session
        shares = session.engine.shares()
        if shares and session.membership.agent:
            self._turns = min(self._turns + 1, _TURNS_OF_MEAN_WEIGHT)
            self._mean_weight += (shares[session.plan.worker] - self._mean_weight) / self._turns
            session.membership.agent.set_contribution(self._mean_weight, self._own_rejections)
