"""A pool of NCCL process groups, which communicators share because each costs GPU memory."""

import dataclasses
from collections.abc import Callable, Hashable

import torch.distributed as dist

from starling._base import _torch_internals
from starling._comm import _stream_timeouts
from starling._comm._watchdog import CommProgress
from starling._comm._worker_mesh import WorkerMesh


@dataclasses.dataclass(eq=False)
class _SharedGroup:
    """A process group in the pool, and the communicators that use it."""

    group: "dist.ProcessGroup | None"  # None in a process that is not in it
    users: list[CommProgress]


_pool: dict[Hashable, _SharedGroup] = {}


class ProcessGroupLease:
    """One communicator's references to pooled process groups.

    With `shares`, all ranks must construct it together. Without, its groups stay out of the pool.
    """

    def __init__(self, mesh: WorkerMesh, user: CommProgress, shares: bool) -> None:
        self._peer_groups = tuple(mesh.peer_groups)
        self._user = user
        self._pool = _pool if shares else {}
        self._held: dict[Hashable, _SharedGroup] = {}
        alive = [
            group
            for group in _torch_internals.process_groups()
            if group not in _stream_timeouts.aborted
        ]
        usable_here = {
            key
            for key, shared in self._pool.items()
            if shared.group is None or shared.group in alive
        }
        self._reusable = set.intersection(*mesh.gather(lambda: usable_here)) if shares else set()

    def acquire(
        self, name: Hashable, connect: Callable[[], "dist.ProcessGroup | None"]
    ) -> "dist.ProcessGroup | None":
        """Returns the pooled group if every rank can still use it, or else calls `connect`."""
        key = self._peer_groups, name
        if key not in self._reusable:
            self._pool[key] = _SharedGroup(connect(), [])
        shared = self._pool[key]
        self._held[key] = shared
        shared.users.append(self._user)
        return shared.group

    @property
    def is_only_stepping_user(self) -> bool:
        """Whether no other communicator runs training steps on these groups."""
        users = (user for shared in self._held.values() for user in shared.users)
        return not any(user.engine_steps for user in users if user is not self._user)

    def release(self, keeps_groups: bool = False) -> list["dist.ProcessGroup"]:
        """Drops all references, and returns the groups that have no users left."""
        held = self._held
        self._held = {}
        for shared in held.values():
            shared.users.remove(self._user)
        if keeps_groups:
            return []
        for key, shared in held.items():
            if not shared.users and self._pool.get(key) is shared:
                del self._pool[key]
        return [
            shared.group
            for shared in held.values()
            if shared.group is not None and not shared.users
        ]
