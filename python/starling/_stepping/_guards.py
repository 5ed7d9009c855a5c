"""Keeps a step right where a script edits weights, leaves parameters unused or has buffers."""

import torch

from starling._base import _warnings
from starling._base._errors import RunError
from starling._method import _checks
from starling._method._buffers import BufferKind
from starling._method.engine._session import Session


class StepGuards:
    """The checks and collectives around a step, for edited weights, unused parameters and buffers.

    An argument `active` lists the workers that make the step inside join(), and is None outside.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        # Whether the weights of a forward pass are still those of step(). None: not known yet.
        self.may_send_early: bool | None = None
        self._has_warned_of_pieces = False

    def start(self) -> None:
        """Creates the checks for the parameters of the session's current plan."""
        comm = self._session.comm
        parameters = self._session.parameters
        facts = self._session.facts
        # No collective of a script reaches other sites, so there all buffers wait for the step.
        self.shares_before_forward = (
            self._session.options.broadcast_buffers
            and facts.workers_are_equal
            and not facts.is_elastic
            and self._session.buffers.has(BufferKind.OTHERS)
        )
        self._edit_check = _checks.WeightEditCheck(comm, parameters)
        self._equality_check = _checks.ReplicaEqualityCheck(
            comm, parameters, self._session.mesh.has_gpus
        )

    def count_from(self, step: int) -> None:
        """Restarts the equality check at `step`, to match a site that has just joined."""
        self._equality_check.count_from(step)

    def mark_weights(self) -> None:
        if self.may_send_early is not False:
            self._session.parameters.read()
            self._edit_check.mark()

    def forget_weights(self) -> None:
        self._edit_check.forget()

    def trust_weights(self) -> None:
        self.may_send_early = True

    def check_weights(self) -> None:
        was_edited = self._edit_check.found()
        if was_edited and self.may_send_early:
            _warnings.warn(
                "weights were changed between a forward pass and step(), when they had been sent, "
                "so this step mixes the change with older weights. From now on step() sends them"
            )
        if was_edited is not None:
            self.may_send_early = not was_edited

    def _unused_everywhere(self) -> set[int]:
        parameters = self._session.parameters
        users = torch.ones_like(parameters.starts, dtype=torch.int32)
        if missing := parameters.missing:
            users[[*missing]] = 0
        self._session.comm.sum(users)
        totals = users.tolist() if missing else []  # On a GPU, reading them blocks the host.
        return {i for i in missing if totals[i] == 0}

    def unused_in_mean(self) -> set[int]:
        """Returns the parameters without a mean gradient.

        Either all workers and shards make the all-reduce that this may need, or none does.
        """
        session = self._session
        if session.facts.is_elastic and session.parameters.sharded:
            needs_all_reduce = session.options.find_unused_parameters
            if not needs_all_reduce:
                self._refuse_unused()
        elif not session.facts.is_elastic and session.mesh.has_gpus:
            needs_all_reduce = True  # On a GPU, inspecting the mean would block the host.
        else:
            needs_all_reduce = bool(session.parameters.find_zero_gradients())
        return self._unused_everywhere() if needs_all_reduce else set()

    def unused_in_update(self, has_sent: bool, active: list[int] | None) -> set[int] | None:
        """Returns the parameters that the torch optimizer skips, for Parameters.exposing."""
        facts = self._session.facts
        if facts.defers_update or not facts.workers_are_equal:
            return None
        if self._session.options.find_unused_parameters and not has_sent:
            return self._unused_everywhere()
        if active is None:
            self._refuse_unused()
        return set()

    def _refuse_unused(self) -> None:
        parameters = self._session.parameters
        if 0 < len(parameters.missing) < len(parameters.params):  # A skipped step lacks all.
            raise RunError(
                f"{parameters.names[min(parameters.missing)]} has no gradient, and would be "
                "updated even if no worker has used it. As under DDP, pass "
                "find_unused_parameters=True, and leave out in_backward"
            )

    def check_second_reduction(self) -> None:
        """Warns if a further, partial backward pass of a step all-reduces the whole model."""
        parameters = self._session.parameters
        if 2 * len(parameters.missing) < len(parameters.params) or self._has_warned_of_pieces:
            return
        self._has_warned_of_pieces = True
        if self._session.mesh.is_first:
            _warnings.warn(
                "backward() runs in pieces, as with a chunked loss, and each piece all-reduces the "
                "whole model. Set require_backward_grad_sync = False on the module that you gave "
                "to Starling, and back to True before the last piece"
            )

    def broadcast_buffers(
        self, active: list[int] | None, kinds: BufferKind = BufferKind.ALL
    ) -> None:
        session = self._session
        if session.options.broadcast_buffers and session.buffers.has(kinds):
            session.buffers.broadcast(session.comm, max(active or [0]), kinds)

    def broadcast_before_forward(self) -> None:
        with self._session.abort_on_error(), self._session.comm.progress.ahead_of_step():
            self.broadcast_buffers(None, BufferKind.OTHERS)

    def keep_equal(self, only_statistics: bool) -> None:
        """Ends a step of a method whose workers are equal."""
        self.broadcast_buffers(None, BufferKind.STATISTICS if only_statistics else BufferKind.ALL)
        self._equality_check.tick()
