"""The members of a run across sites, live or replayed (python/loop/loop_members.h)."""

import ctypes
import math
import os
import weakref
from typing import Any

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling import _engine, _installation
from starling._comm import _process_group_communicator, _watchdog
from starling._comm._communicator import Communicator
from starling._comm._worker_mesh import WorkerMesh
from starling._errors import ConfigError, Error, RunError
from starling._loop.engine._preemption import PreemptionHandler
from starling._loop.lanes._exchange_layout import ExchangeLayout, LanePlan
from starling._loop.lanes._lane_members import LaneMembers
from starling._loop.lanes._lanes import Lanes, LocalLane
from starling._loop.model._parameters import is_sharded
from starling._loop.plan._loop_plan import Options, Plan

_HOST = "STARLING_SITE_HOST"
_open: "weakref.WeakSet[Membership]" = weakref.WeakSet()


def _leak_in_child() -> None:
    # A forked process lacks the threads for which their destructors would wait.
    for membership in _open:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(membership.of_engine))
    _open.clear()


os.register_at_fork(after_in_child=_leak_in_child)


def group_of(model: Any, group: Any, site: Any) -> Any:
    """Returns the processes that form this worker. At a site they are the whole job."""
    if site is None or group is not None or not (dist.is_available() and dist.is_initialized()):
        return group
    roots = model if isinstance(model, list | tuple) else [model]
    modules = [m for root in roots if isinstance(root, torch.nn.Module) for m in root.modules()]
    is_wrapped = any(
        isinstance(module, DistributedDataParallel)
        or any(map(is_sharded, module.parameters(recurse=False)))
        for module in modules
    )
    return dist.group.WORLD if is_wrapped or dist.get_world_size() > 1 else None


class Membership(Communicator):
    """Until a worker has joined, it is alone in all calls. Then they leave out lost members."""

    def __init__(self, mesh: WorkerMesh, options: Options, plan: Plan) -> None:
        self._mesh, self._options, self._plan = mesh, options, plan
        self.progress = _watchdog.CommProgress(mesh, lambda: None)
        self.preemption = PreemptionHandler(self.progress)
        self.roster: _engine.Roster | None = None  # of a site that is open
        self.has_joined = False
        self.was_alone = False  # in the last call, because the others did not count this site
        self._of_engine: _engine.LoopMembers | None = None
        self._comm: _process_group_communicator.ProcessGroupCommunicator | None = (
            None  # of a replay
        )
        self._at_end: tuple[list[int], list[Any]] = [], []  # members and history
        # These outlast a change of lanes, for which it closes and opens again.
        self._openings, self._total, self._origin = 0, 0, ""
        self._agreement, self._details = plan.agreement(among_sites=True), plan.details()

    def open(self, exchange_layout: ExchangeLayout, lanes: Lanes | None) -> None:
        """It is a collective call, and waits for no other site."""
        mesh, plan, device = self._mesh, self._plan, self._plan.parameters.device
        held = LanePlan(mesh.rank_in_worker, mesh.rank_in_worker, plan.of_engine, plan.facts, [])
        own = [lane.plan for lane in lanes.own] if lanes else [held]
        members: list[_engine.LoopMembers] = []

        def open_site() -> int:
            members.extend(self._open_lane(exchange_layout, lane) for lane in own)
            return plan.worker

        self._openings += 1
        try:
            if self._options.site is None:
                # A worker that is away waits for as long as the others train without it.
                self._comm = comm = _process_group_communicator.ProcessGroupCommunicator(
                    mesh, [], device, math.inf, deterministic=True, in_pieces=False
                )
                members += [_engine.replay(a.of_engine, plan.worker, a.number, comm) for a in own]
            elif len(set(mesh.gather(open_site))) > 1:
                raise ConfigError("the processes of a job have the folders of different sites")
            preemption = None if self._options.site is None else self.preemption
            made: Any = LaneMembers(lanes, members, preemption) if lanes else members[0]
        except BaseException:
            for one in members:
                one.leave(False)
            self.close(wait=False)
            raise
        self._of_engine, self.roster = made, made.roster()
        if self.roster is not None:
            self.roster.set_origin(self._origin)
        self.set_total(self._total)
        _open.add(self)

    def _open_lane(self, exchange_layout: ExchangeLayout, lane: LanePlan) -> _engine.LoopMembers:
        mesh, plan, folder = self._mesh, self._plan, os.fsencode(self._options.site or "")
        is_nameless = int(os.environ.get("GROUP_RANK", 0)) > 0 and _HOST not in os.environ
        if is_nameless and not _engine.site_has_relay(folder):
            raise ConfigError(
                f"this job has several machines; on each but the first, set {_HOST} to the name "
                "at which the other sites reach it"
            )
        return _engine.open_site(
            lane.of_engine,
            plan.worker,
            self.preemption,
            folder=folder,
            job=f"{mesh.started + self._openings:020}{mesh.token}",
            shard=lane.number,
            shards=len(exchange_layout.lanes or mesh.peer_groups),
            host=os.environ.get(_HOST, ""),
            program=[*map(os.fsencode, _installation.command())],
            details=self._details,
            run_name=self._options.run_name or "",
            **exchange_layout.terms(self._agreement, lane.facts),
        )

    def set_total(self, total: int) -> None:
        self._total = total
        if self.roster is not None:
            self.roster.set_total(total)

    @property
    def of_engine(self) -> _engine.LoopMembers:
        if self._of_engine is None:
            raise RunError("this site has left the run")
        return self._of_engine

    def before_step(self, step: int, transfer: Any) -> int | None:
        """Applies the changes that are due. Returns the step to make, or None after the run."""
        while True:
            try:
                following = self.of_engine.before_step(step, transfer)
                self.has_joined = True
                return following
            except Error:
                lanes = self.roster.lanes_of_run() if self.roster else None
                if lanes is None or transfer.is_downloading:
                    raise
            transfer.change_lanes(lanes)

    @property
    def members(self) -> list[int]:
        return self._of_engine.living() if self._of_engine else self._at_end[0]

    @property
    def has_been_dropped(self) -> bool:
        return self._options.site is not None and not self.of_engine.is_member()

    @property
    def failure(self) -> str:
        """Why this site is out of the run for good, or an empty text."""
        return self.roster.failure() if self.roster else ""

    @property
    def history(self) -> list[Any]:
        return self._of_engine.history() if self._of_engine else self._at_end[1]

    def synchronize(self) -> None:
        pass  # Values have arrived on the host when a wait ends.

    def _sum(
        self, values: torch.Tensor, round: int = 0, lane: LocalLane | None = None
    ) -> list[int]:
        """Returns the members that have counted."""
        if not self.has_joined:
            return [self._plan.worker]
        dtype = torch.float32 if values.dtype == torch.float32 else torch.float64
        staged = values.to("cpu", dtype).contiguous()
        is_double = dtype == torch.float64
        members: _engine.LoopMembers = lane.peers if lane else self.of_engine
        counted = members.sum(staged.data_ptr(), staged.numel(), is_double, round)
        self.was_alone = len(counted) == 1 and self.has_been_dropped
        if staged is not values:
            values.copy_(staged)
        return counted

    def sum(self, values: torch.Tensor) -> torch.Tensor:
        self._sum(values)
        return values

    def average(self, values: torch.Tensor, weight: float | None = None) -> torch.Tensor:
        assert weight in (None, 1), "push-sum takes no site"
        return values.div_(len(self._sum(values)))

    def average_lane(self, lane: LocalLane) -> None:
        lane.x.div_(len(self._sum(lane.x, lane=lane)))

    def checked_barrier(self, call: int, *numbers: int) -> list[list[int]]:
        rows = torch.zeros(self._plan.facts.workers, 7, dtype=torch.int64, device="cpu")
        rows[self._plan.worker, : len(numbers)] = torch.tensor(numbers, device="cpu")
        # Stepper.meet gives the steps second. Averages after different steps are different calls.
        counted = self._sum(
            rows.view(-1), numbers[1] + 1 if call == _process_group_communicator.AVERAGED else 0
        )
        return [rows[worker, : len(numbers)].tolist() for worker in counted]

    def broadcast(self, tensor: torch.Tensor, worker: int = 0) -> None:
        """`worker` counts among the members. If that one is lost, nothing changes."""
        if not self.has_joined:
            return
        root, own = self.members[worker], tensor.reshape(-1).contiguous().view(torch.uint8)
        # Any four bytes survive a sum with zeros as a float64.
        padded = torch.zeros(-(-len(own) // 4) * 4, dtype=torch.uint8, device="cpu")
        if root == self._plan.worker:
            padded[: len(own)] = own
        if root in self._sum(padded.view(torch.int32)):
            tensor.copy_(padded[: len(own)].view(tensor.dtype).view(tensor.shape))

    def mean(self, tensor: torch.Tensor) -> None:
        assert not self.has_joined, "shards would make different numbers of calls"

    def abort(self) -> None:
        if self._of_engine is not None:
            self._of_engine.leave(False)
        if self._comm is not None:
            self._comm.abort()

    def close(self, wait: bool) -> None:
        try:
            if self._of_engine is not None:
                self._of_engine.leave(wait)
        finally:
            _open.discard(self)
            self._at_end, self._of_engine = (self.members, self.history), None
            self._origin, self.roster = self.roster.origin() if self.roster else "", None
            if self._comm is not None:
                self._comm.close(wait)
                self._comm = None
