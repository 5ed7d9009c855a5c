"""The members of a run across sites, live or replayed (python/loop/loop_members.h)."""

import contextlib
import ctypes
import functools
import gc
import math
import os
import weakref
from collections.abc import Callable, Iterator

import torch

from starling import _engine
from starling._base import _installation, _warnings
from starling._base._errors import ConfigError, Error, RunError
from starling._comm import _watchdog
from starling._comm._communicator import Call, Communicator
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._terms import Property, Term
from starling._comm._worker_mesh import WorkerMesh
from starling._method.engine._membership import Membership, StopRequest
from starling._method.engine._preemption import PreemptionHandler
from starling._method.lanes._exchange_layout import ExchangeLayout, LanePlan
from starling._method.lanes._interfaces import Agent, Members, ProcessTransfer
from starling._method.lanes._lane_members import LaneMembers
from starling._method.lanes._lanes import Lanes, LocalLane
from starling._method.plan._loop_plan import Plan
from starling._method.plan._options import Options

WAS_DROPPED = "was late or out of reach (mixing.timeout_seconds, mixing.grace_seconds)"
_HOST_VARIABLE = "STARLING_SITE_HOST"
_open: "weakref.WeakSet[ElasticMembership]" = weakref.WeakSet()


def _leak_in_child() -> None:
    # A forked process lacks the threads for which the C++ destructors would wait.
    for membership in _open:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(membership.engine_members))
    _open.clear()
    gc.freeze()  # Members that were closed or replaced may still await the collector.


@functools.cache
def _protect_forks() -> None:
    os.register_at_fork(after_in_child=_leak_in_child)


class ElasticMembership(Membership, Communicator):
    """Sites that may fail and join, or a replay of them, with fault-tolerant collectives.

    Until a worker has joined, it is alone in all collectives. Then they leave out lost members.
    """

    def __init__(self, mesh: WorkerMesh, options: Options, plan: Plan) -> None:
        super().__init__(mesh, options, plan)
        self._plan = plan
        self.progress = _watchdog.CommProgress(mesh, lambda: None)
        self.preemption = PreemptionHandler(self.progress)
        self._agent: Agent | None = None  # only at a live site, while it is open
        self._was_alone = False  # in the last call, because the others did not count this site
        self._engine_members: Members | None = None
        self._comm: ProcessGroupCommunicator | None = None  # of a replay
        self._hidden_wait_seconds = 0.0  # of the agent's waits
        self._offer = 0
        self.is_offer_common = False  # among the members of the last average
        self._source: int | None = None  # inside `copying_from`
        self._final_members: list[int] = []
        self._final_changes: list[dict[str, object]] = []
        # These outlast a change of lanes, for which it closes and opens again.
        self._openings = 0
        self._total = 0
        self._never_idles = False
        self._origin = ""
        self._properties: list[Property] = []
        self._agreement = self._plan.agreement(among_sites=True)
        self._details = self._plan.details()

    def connect(self, plan: Plan) -> Communicator:
        return self

    def close_for_new_lanes(self) -> None:
        self._mesh.gather(bool)  # The first process may have to keep the store alive till then.
        self.close(wait=self._options.site is None)
        self._mesh.gather(bool)  # Another process may get this one's port.

    @property
    def peers(self) -> _engine.LoopMembers:
        assert isinstance(self.engine_members, _engine.LoopMembers), "each lane has its own peers"
        return self.engine_members

    def open(self, exchange_layout: ExchangeLayout, lanes: Lanes | None) -> None:
        mesh = self._mesh
        plan = self._plan
        device = self._plan.parameters.device
        process_lane = LanePlan(
            mesh.rank_in_worker, mesh.rank_in_worker, plan.engine_plan, plan.facts, []
        )
        lane_plans = [lane.plan for lane in lanes.local] if lanes else [process_lane]
        members: list[_engine.LoopMembers] = []

        def open_site() -> int:
            members.extend(self._open_lane(exchange_layout, lane) for lane in lane_plans)
            return plan.worker

        self._openings += 1
        try:
            if self._options.site is None:
                # A worker that is away waits for as long as the others train without it.
                comm = ProcessGroupCommunicator(
                    mesh, [], device, math.inf, deterministic=True, in_pieces=False
                )
                self._comm = comm
                members += [
                    _engine.replay(lane.engine_plan, plan.worker, lane.number, comm)
                    for lane in lane_plans
                ]
            else:
                site_ranks = mesh.gather(open_site)
                if len(set(site_ranks)) > 1:
                    raise ConfigError("the processes of a job have the folders of different sites")
            on_abandon = None if self._options.site is None else self.preemption.refresh_has_left
            combined: Members = LaneMembers(lanes, members, on_abandon) if lanes else members[0]
        except BaseException:
            for lane_members in members:
                lane_members.leave(False)
            self.close(wait=False)
            raise
        self._engine_members = combined
        self._agent = combined.agent()
        if self._agent is not None:
            self._agent.set_origin(self._origin)
        self.set_total(self._total)
        self.set_never_idles(self._never_idles)
        self.set_properties(self._properties)
        _open.add(self)
        _protect_forks()

    def _open_lane(self, exchange_layout: ExchangeLayout, lane: LanePlan) -> _engine.LoopMembers:
        mesh = self._mesh
        folder = os.fsencode(self._options.site or "")
        lacks_host_name = (
            int(os.environ.get("GROUP_RANK", 0)) > 0 and _HOST_VARIABLE not in os.environ
        )
        if lacks_host_name and not _engine.site_has_relay(folder):
            raise ConfigError(
                f"this job has several machines; on each but the first, set {_HOST_VARIABLE} to "
                "the name at which the other sites reach it"
            )
        agreement = dict(self._agreement)
        # Only where the sites all-reduce gradients does this option add a collective between them.
        if not lane.facts.workers_are_equal:
            del agreement[Term.FIND_UNUSED]
        terms = exchange_layout.site_terms(agreement, lane.facts)
        return _engine.open_site(
            lane.engine_plan,
            self._plan.worker,
            self.preemption,
            folder=folder,
            job=f"{mesh.started + self._openings:020}{mesh.token}",
            shard=lane.number,
            shards=len(exchange_layout.lanes or mesh.peer_groups),
            host=os.environ.get(_HOST_VARIABLE, ""),
            program=[*map(os.fsencode, _installation.command())],
            details=self._details,
            run_name=self._options.run_name or "",
            agreement=terms.values,
            settings=terms.digest_without_lanes,
            lanes=exchange_layout.count,
        )

    def set_total(self, total: int) -> None:
        self._total = total
        if self._agent is not None:
            self._agent.set_total(total)

    @property
    def total(self) -> int:
        """The argument of steps(), or 0."""
        return self._total

    @property
    def agent(self) -> Agent | None:
        return self._agent

    def set_never_idles(self, never_idles: bool) -> None:
        self._never_idles = never_idles
        if self._agent is not None:
            self._agent.set_never_idles(never_idles)

    def set_properties(self, properties: list[Property]) -> None:
        self._properties = properties
        if self._agent is not None:
            self._agent.set_properties(properties)

    def set_offer(self, offer: int) -> None:
        """Announces with each average which further collectives this site can make after it."""
        self._offer = offer

    @property
    def engine_members(self) -> Members:
        if self._engine_members is None:
            raise RunError("this site has left the run")
        return self._engine_members

    def before_step(self, step: int, transfer: ProcessTransfer) -> int | None:
        """Applies the changes that are due. Returns the step to make, or None after the run."""
        self._set_stops_alone(False)
        while True:
            try:
                next_step = self.engine_members.before_step(step, transfer)
                self.has_joined = True
                return next_step
            except Error:
                lanes = self._agent.lanes_of_run() if self._agent else None
                if lanes is None or transfer.is_downloading:
                    raise
            transfer.change_lanes(lanes)

    @property
    def members(self) -> list[int]:
        return self._engine_members.living() if self._engine_members else self._final_members

    @property
    def has_been_dropped(self) -> bool:
        return self._options.site is not None and not self.engine_members.is_member()

    @property
    def failure(self) -> str:
        """Why this site has left the run permanently, or an empty string."""
        return self._agent.failure() if self._agent else ""

    def _changes(self) -> list[dict[str, object]]:
        return self._engine_members.history() if self._engine_members else self._final_changes

    @property
    def history(self) -> dict[str, object]:
        return {"change": self._changes()}

    @property
    def origin(self) -> str | None:
        return self._agent.origin() if self._agent else None

    def restore_origin(self, origin: str) -> None:
        if self._agent is not None and not self._agent.set_origin(origin):
            raise ConfigError("the state is damaged: its origin cannot be read")

    @property
    def has_parted(self) -> bool:
        return self._agent is not None and self._agent.has_parted()

    @property
    def is_cut_off(self) -> bool:
        has_left = self.preemption.has_left or bool(self.failure)
        return has_left or self.has_been_dropped or self.has_parted

    @property
    def is_in_loop(self) -> bool:
        return self.preemption.is_in_loop

    @property
    def do_all_stop(self) -> bool:
        return self._agent is not None and self._agent.do_all_stop()

    def should_stop(self, request: StopRequest, stop_job: Callable[[bool], bool]) -> bool:
        self.preemption.on_should_stop(request.poll or request.is_made)
        if self._agent is None or not self.has_joined:
            return stop_job(request.is_made)
        if self.do_all_stop:
            return True
        if request.is_made and request.all_sites:
            self._agent.stop_all()
        stops_alone = request.is_made and not request.all_sites
        is_due = stop_job(stops_alone or self.preemption.has_left)
        if is_due:
            self.preemption.request_stop()
            self._set_stops_alone(True)
        return is_due

    def _set_stops_alone(self, stops: bool) -> None:
        if self._agent is not None and stops != self.stops_alone:
            self.stops_alone = stops
            self._agent.set_stopping(stops)

    def note_final_step(self, steps: int) -> None:
        if self._agent is not None and not self.preemption.is_time_up():
            self._agent.note_final_step(steps)

    def check_counted(self, steps: int, holds_average: Callable[[], bool]) -> None:
        if self._agent is None:
            return
        self.raise_interruption()
        lacked_others = self._was_alone if self.has_joined else steps > 0
        if not lacked_others or holds_average():
            return
        why = f"it {WAS_DROPPED}" if self.has_joined else "it joins them only in steps()"
        cause = self.failure or why
        text = f"the average is this site's own model, without the other sites: {cause}"
        # Inside the loop it can join again, and one that stops has to save what it has.
        may_continue = (
            self.is_in_loop or self.preemption.is_stop_requested or self.preemption.has_left
        )
        if self.has_joined and not may_continue:
            raise RunError(text)
        _warnings.warn(text)

    def raise_interruption(self) -> None:
        self.preemption.raise_interruption()

    def leave(self, wait: bool) -> None:
        self.has_freed_site = True
        self.engine_members.leave(wait)

    @property
    def learners(self) -> int:
        return self._agent.learners() if self._agent else 0

    def excuse_waits(self) -> None:
        if self._agent is not None:
            self._agent.excuse_waits()

    def discount_waits(self, seconds: float) -> None:
        if self._agent is not None:
            self._agent.discount_waits(seconds)
            self._hidden_wait_seconds += seconds

    def metrics(self) -> dict[str, float]:
        values = super().metrics()
        if self._agent is not None:
            values["is_member"] = int(not self.has_been_dropped)
            values["waiting_seconds"] = max(0, self._agent.waited() - self._hidden_wait_seconds)
            values["training_share"] = self._agent.training_share()
        return values

    def synchronize(self) -> None:
        pass  # Values have arrived on the host when a wait ends.

    def _sum(
        self, values: torch.Tensor, round: int = 0, lane: LocalLane | None = None
    ) -> list[int]:
        """All-reduces `values` in place, and returns the members that have contributed."""
        if not self.has_joined:
            return [self._plan.worker]
        dtype = torch.float32 if values.dtype == torch.float32 else torch.float64
        staged = values.to("cpu", dtype).contiguous()
        is_double = dtype == torch.float64
        members: Members = lane.members if lane else self.engine_members
        counted = members.sum(staged.data_ptr(), staged.numel(), is_double, round)
        self._was_alone = len(counted) == 1 and self.has_been_dropped
        if staged is not values:
            values.copy_(staged)
        return counted

    def sum(self, values: torch.Tensor) -> torch.Tensor:
        self._sum(values)
        return values

    def average(self, values: torch.Tensor, weight: float | None = None) -> torch.Tensor:
        assert weight in (None, 1), "push-sum takes no site"
        self._average(values, None)
        return values

    def average_lane(self, lane: LocalLane, weight: float) -> None:
        self._average(lane.x, lane)

    def gather_messages(
        self, message: torch.Tensor, lane: LocalLane | None = None
    ) -> list[torch.Tensor]:
        if not self.has_joined:
            return [message]
        members = lane.members if lane else self.peers
        living = members.living()
        if self._plan.worker not in living:
            return [message]
        table = message.repeat(len(living), 1)
        counted = members.gather(table.data_ptr(), table.numel())
        self._was_alone = len(counted) == 1 and self.has_been_dropped
        return [row for member, row in zip(living, table, strict=True) if member in counted]

    def _average(self, values: torch.Tensor, lane: LocalLane | None) -> None:
        if self._source is None:
            counted = self._sum(values, lane=lane)
            values.div_(len(counted))
            return
        part = values.to("cpu", copy=True)
        if self._source != self._plan.worker:
            part.fill_(-0.0)  # Unlike 0.0, it keeps the sign of a zero.
        if self._source in self._sum(part, lane=lane):
            values.copy_(part)

    @contextlib.contextmanager
    def copying_from(self, source: int) -> Iterator[None]:
        """Inside, an average gives all members the values of that site, unless it is lost."""
        self._source = source
        try:
            yield
        finally:
            self._source = None

    def all_gather(self, numbers: list[float]) -> dict[int, list[float]]:
        """Returns by member the numbers of its first process."""
        shape = self._plan.facts.workers, len(numbers)
        rows = torch.zeros(shape, dtype=torch.float64, device="cpu")
        rows[self._plan.worker] = rows.new_tensor(self._mesh.gather(lambda: numbers)[0])
        return {worker: rows[worker].tolist() for worker in self._sum(rows.view(-1))}

    def checked_barrier(self, call: Call, *numbers: int) -> list[list[int]]:
        rows = torch.zeros(self._plan.facts.workers, 7, dtype=torch.int64, device="cpu")
        rows[self._plan.worker, : len(numbers)] = torch.tensor(numbers, device="cpu")
        # Stepper passes the step second. Averages after different steps must not be matched.
        round = 0
        if call == Call.AVERAGED:
            round = numbers[1] + 1
            rows[self._plan.worker, -1] = self._offer
        counted = self._sum(rows.view(-1), round)
        self.is_offer_common = set(rows[counted, -1].tolist()) == {self._offer}
        self.is_offer_common &= self._offer != 0 and not self._was_alone
        return [rows[worker, : len(numbers)].tolist() for worker in counted]

    def broadcast(self, tensor: torch.Tensor, worker: int = 0) -> None:
        """Broadcasts from the member at index `worker`. If that one is lost, nothing changes."""
        if not self.has_joined:
            return
        root = self.members[worker]
        raw_bytes = tensor.reshape(-1).contiguous().view(torch.uint8)
        # Any four bytes survive a sum with zeros as a float64.
        padded_size = (len(raw_bytes) + 3) // 4 * 4
        padded = torch.zeros(padded_size, dtype=torch.uint8, device="cpu")
        if root == self._plan.worker:
            padded[: len(raw_bytes)] = raw_bytes
        counted = self._sum(padded.view(torch.int32))
        if root in counted:
            tensor.copy_(padded[: len(raw_bytes)].view(tensor.dtype).view(tensor.shape))

    def mean(self, tensor: torch.Tensor) -> None:
        assert not self.has_joined, "shards would make different numbers of calls"

    def abort(self) -> None:
        if self._engine_members is not None:
            self._engine_members.leave(False)
        if self._comm is not None:
            self._comm.abort()

    def close(self, wait: bool) -> None:
        try:
            if self._engine_members is not None:
                self._engine_members.leave(wait)
        finally:
            _open.discard(self)
            self._final_members = self.members
            self._final_changes = self._changes()
            self._engine_members = None
            self._origin = self._agent.origin() if self._agent else ""
            self._agent = None
            if self._comm is not None:
                self._comm.close(wait)
                self._comm = None
