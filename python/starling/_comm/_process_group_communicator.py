"""Sends the engine's messages over torch.distributed (python/loop/torch_communicator.h)."""

import collections
import contextlib
import dataclasses
import datetime
import functools
import itertools
import math
import time
from collections.abc import Callable, Iterable, Sequence
from typing import NoReturn, TypeVar

import torch
import torch.distributed as dist

from starling._base import _timeline
from starling._base._errors import RunError
from starling._base._threads import start_or_call
from starling._base._torch_internals import without_nccl_watchdog
from starling._base.gpu import _batches, _device
from starling._base.gpu._pieces import pieces
from starling._comm import _failure_attribution, _gloo_threads, _watchdog
from starling._comm._accounting import totals
from starling._comm._communicator import Call, Communicator
from starling._comm._group_pool import ProcessGroupLease
from starling._comm._script_group_timeouts import ScriptGroupTimeouts
from starling._comm._stream_timeouts import InFlight, StreamTimeoutMonitor
from starling._comm._worker_mesh import WorkerMesh

_T = TypeVar("_T")
_Messages = list[tuple[int, torch.Tensor]]  # each with the worker at its other end
_Works = list[tuple["dist.Work", Sequence[int]]]  # each with the workers that it waits for

# Tags of gloo's messages beside the engine's, which have tag 0.
_CLOSE_TAG = 1
_UNUSED_TAG = 2
_CLOSE_SECONDS = 10.0
_ABANDON_SECONDS = 0.5  # The rest of a close then goes on in the background.
_BACKEND_MARGIN_SECONDS = 30.0  # Our own timeout must come first.
# On a GPU the whole model is posted at once. It is sent in pieces, each with a timeout.
_PIECE_BYTES = 32 << 20
# Up to this size, values reach the GPU through pinned memory, which torch never gives back.
_PINNED_BYTES = 1 << 20


def _duration(seconds: float) -> datetime.timedelta:
    # For torch 0 means no limit, and gloo counts milliseconds in 32 bits.
    return datetime.timedelta(seconds=min(max(seconds, 1e-3), 2e6))


def _await_close(works: list["dist.Work"], groups: list["dist.ProcessGroup"]) -> None:
    """Keeps the groups' connections until the peers' last messages have come."""
    deadline = time.monotonic() + _CLOSE_SECONDS
    while works:
        with contextlib.suppress(RuntimeError):
            works.pop(0).wait(_duration(deadline - time.monotonic()))
    groups.clear()


@dataclasses.dataclass
class _Exchange:
    """The operations of one posted exchange or collective, and the tensors that they use."""

    works: _Works
    tensors: list[torch.Tensor]  # kept alive until the works have ended
    staged_receives: list[tuple[torch.Tensor, torch.Tensor]]  # (destination, staging buffer)
    uses_gpu_values: bool = False  # which the script's stream may read or write next

    @property
    def is_for_host(self) -> bool:
        return bool(self.staged_receives) and not self.uses_gpu_values


class ProcessGroupCommunicator(Communicator):
    """A communicator over torch.distributed process groups, which it creates for itself.

    All processes of the mesh must construct it together.
    """

    def __init__(
        self,
        mesh: WorkerMesh,
        subgroups: Iterable[Sequence[int]],
        device: torch.device,
        timeout: float,
        deterministic: bool,
        in_pieces: bool,
        stays_in_flight: bool = False,
    ) -> None:
        self._stays_in_flight = stays_in_flight
        self._mesh = mesh
        self._timeout = timeout
        self._deterministic = deterministic
        default_backend = str(dist.get_backend())
        self._is_gloo = default_backend != "mpi" and (
            default_backend == "gloo"
            or device.type == "cpu"
            or f"{device.type}:gloo" in default_backend
        )
        backend = "gloo" if self._is_gloo else None
        self.library = backend or ("nccl" if "nccl" in default_backend else default_backend)
        # Values that lie elsewhere are copied: gloo sends from CPU memory only, NCCL from a GPU's.
        self._device = torch.device("cpu") if self._is_gloo else device
        self._others = [worker for worker in range(mesh.workers) if worker != mesh.worker]
        in_group = {rank: index for index, rank in enumerate(sorted(mesh.peer_ranks))}
        self._group_ranks = [in_group[rank] for rank in mesh.peer_ranks]  # by worker
        self._piece_bytes = _PIECE_BYTES if in_pieces else 1 << 62
        self._pending: dict[int, _Exchange] = {}
        self._download_stream: torch.cuda.Stream | None = None
        self._is_abandoned = False
        self._handles = itertools.count()
        self._peers: set[int] = set()  # with whom anything was exchanged
        self._connected_links: set[tuple[int, int]] = set()  # that NCCL has connected
        self.progress = _watchdog.CommProgress(mesh, self._close_connections)
        self._timeouts: StreamTimeoutMonitor | None = None
        if not self._is_gloo and default_backend != "mpi":
            self._timeouts = StreamTimeoutMonitor(self.progress, device, timeout, self._explain)
        with_margin = _duration(timeout + _BACKEND_MARGIN_SECONDS)
        self._script_groups: ScriptGroupTimeouts | None = None
        if len(mesh.worker_ranks) > 1 and mesh.workers > 1:
            self._script_groups = ScriptGroupTimeouts(self.progress, device, with_margin)
        # NCCL's watchdog counts from the posting of an exchange, also if nobody waits for it yet.
        group_timeout = _duration(math.inf) if self._timeouts else with_margin

        def connect(members: Sequence[int]) -> "dist.ProcessGroup | None":
            with (
                without_nccl_watchdog() if self._timeouts else contextlib.nullcontext(),
                _gloo_threads.without_preemption() if self._is_gloo else contextlib.nullcontext(),
            ):
                group = mesh.new_group(members, group_timeout, backend)
            if mesh.worker not in members:
                return None
            if self._timeouts:
                # NCCL wants all members in a group's first call, and cannot abort that.
                self._timeouts.add_group(group)
                others = [worker for worker in members if worker != mesh.worker]
                self.wait(self._collective(group.allreduce, torch.zeros(1, device=device), others))
            return group

        # Groups of our own keep the user's collectives out of the order of our messages.
        everyone = tuple(range(mesh.workers))
        self._groups: dict[tuple[int, ...], dist.ProcessGroup] = {}
        self._lease = ProcessGroupLease(mesh, self.progress, shares=self._timeouts is not None)
        try:
            with _device.current(self._device):
                between_steps = self._lease.acquire("between steps", lambda: connect(everyone))
                assert between_steps is not None  # Every worker is a member.
                self._between_steps = between_steps
                for members in [everyone, *map(tuple, subgroups)]:
                    group = self._lease.acquire(members, functools.partial(connect, members))
                    if group is not None:
                        self._groups[members] = group
            self._main = self._groups[everyone]
        except RuntimeError as error:
            variable = "GLOO_SOCKET_IFNAME" if self._is_gloo else "NCCL_SOCKET_IFNAME"
            raise RunError(
                f"the workers could not connect; name their interface in {variable}: {error}"
            ) from error
        if self._timeouts:
            for _, group in self._all_groups():
                self._timeouts.add_group(group)
        _watchdog.watch(self.progress)

    @property
    def has_pending(self) -> bool:
        return bool(self._pending)

    @property
    def may_post_early(self) -> bool:
        return self._lease.is_only_stepping_user

    @property
    def ranks(self) -> Sequence[int]:
        """The global ranks of the processes that it connects."""
        return self._mesh.peer_ranks

    def warm_up(self, peers: list[int], size: int = 0) -> None:
        # NCCL allocates outside torch's cache, which may have taken all memory by the first mixing.
        if self._timeouts is None or not self._others:
            return
        count = max(min(size, _PIECE_BYTES) // 4, len(peers) + 1)
        values = torch.zeros(count, device=self._device)
        for members, group in self._all_groups():
            others = [worker for worker in members if worker != self._mesh.worker]
            self.wait(self._collective(group.allreduce, values, others))
        outgoing, *incoming = values[: len(peers) + 1].split(1)
        sends = [(peer, outgoing) for peer in peers]
        receives = list(zip(peers, incoming, strict=True))
        self.wait(self._exchange(sends, receives))

    def intra_worker_barrier(self) -> None:
        if self._script_groups is not None:
            self._script_groups.barrier()

    def check_worker_processes(self) -> None:
        if self._timeouts is not None:
            self._timeouts.check_worker_processes()

    @property
    def orders_streams(self) -> bool:
        return self._timeouts is not None

    @property
    def has_aborted(self) -> bool:
        return self._timeouts is not None and self._timeouts.has_aborted

    @property
    def has_undefined_values(self) -> bool:
        return self._timeouts is not None and self._timeouts.has_undefined_values

    def synchronize(self) -> None:
        if self._timeouts is not None:
            self._timeouts.synchronize()

    def _start(self, workers: Sequence[int], start: Callable[..., _T], *arguments: object) -> _T:
        if self._timeouts is not None:
            self._timeouts.before_post()
        try:
            return start(*arguments)
        except RuntimeError as error:
            self._fail(workers, error)

    def _await_first_use(self, timeouts: StreamTimeoutMonitor, links: set[tuple[int, int]]) -> None:
        """Waits until both ends of each (sender, receiver) link are about to use it.

        NCCL's first use of a link blocks until then too, but cannot be aborted.
        """
        mesh = self._mesh
        store = self.progress.store.scoped(f"way/{mesh.rank_in_worker}")
        keys = {(sender, receiver): f"{sender}/{receiver}" for sender, receiver in links}

        def has_both_ends(key: str) -> bool:
            return store.count(key) == 2

        for key in keys.values():
            store.add(key)
        for (sender, receiver), key in keys.items():
            peer = receiver if sender == mesh.worker else sender
            wait = self.progress.new_wait([peer])
            timeouts.wait_on_host(wait, functools.partial(has_both_ends, key))
        self._connected_links |= links

    def exchange(
        self,
        sends: list[tuple[int, _device.Buffer]],
        receives: list[tuple[int, _device.Buffer]],
    ) -> int:
        """Starts to send and receive, and returns a handle for `wait`."""
        return self._exchange(
            [(worker, _device.view(buffer)) for worker, buffer in sends],
            [(worker, _device.view(buffer)) for worker, buffer in receives],
        )

    def _exchange(self, sends: _Messages, receives: _Messages) -> int:
        exchange = _Exchange([], [], [])
        incoming, outgoing = (
            [
                (worker, self._stage(message.view(torch.uint8), exchange, messages is receives))
                for worker, message in messages
            ]
            for messages in (receives, sends)
        )
        self._peers.update(worker for worker, _ in receives + sends)
        remote = self._mesh.remote_workers
        totals.add_bytes(sum(len(sent) for to, sent in outgoing if to in remote))
        post = self._post_on_host if self._is_gloo else self._post_in_batches
        exchange.works = post(incoming, outgoing)
        if _timeline.recording is not None:
            sent = sum(len(message) for _, message in outgoing)
            peers_of = {"to": [to for to, _ in sends], "from": [sender for sender, _ in receives]}
            detail = id(exchange), "send and receive", {"bytes": sent, **peers_of}
            _timeline.recording.add(_timeline.POSTED, detail)
        return self._register(exchange)

    def _post_on_host(self, receives: _Messages, sends: _Messages) -> _Works:
        incoming, outgoing = (
            [(worker, piece) for worker, message in messages for piece in self._pieces(message)]
            for messages in (receives, sends)
        )
        peers = [worker for worker, _ in incoming + outgoing]
        in_group = (
            [(self._group_ranks[worker], piece) for worker, piece in messages]
            for messages in (incoming, outgoing)
        )
        works = self._start(sorted(set(peers)), _gloo_threads.post, self._main, *in_group)
        return [(work, [peer]) for work, peer in zip(works, peers, strict=True)]

    def _post_in_batches(self, receives: _Messages, sends: _Messages) -> _Works:
        batches: dict[int, list[tuple[int, dist.P2POp]]] = collections.defaultdict(list)
        for function, messages in (dist.irecv, receives), (dist.isend, sends):
            offsets: collections.Counter[int] = collections.Counter()  # by worker
            for worker, message in messages:
                for piece in self._pieces(message):
                    operation = dist.P2POp(
                        function, piece, self._mesh.peer_ranks[worker], self._main
                    )
                    batches[offsets[worker] // self._piece_bytes].append((worker, operation))
                    offsets[worker] += len(piece)
        if self._timeouts is not None:
            this_worker = self._mesh.worker
            links = {(this_worker, receiver) for receiver, _ in sends}
            links |= {(sender, this_worker) for sender, _ in receives}
            links = links - self._connected_links
            if links:
                peers = [worker for worker, _ in receives + sends]
                self._start(peers, self._await_first_use, self._timeouts, links)
        posted: _Works = []
        for _, batch in sorted(batches.items()):
            peers = [worker for worker, _ in batch]
            operations = [operation for _, operation in batch]
            awaited = sorted(set(peers))
            works = self._start(awaited, dist.batch_isend_irecv, operations)
            if len(works) == len(peers):
                posted += [(work, [peer]) for work, peer in zip(works, peers, strict=True)]
            else:  # The backend has coalesced the batch.
                posted += [(work, awaited) for work in works]
        return posted

    def _pieces(self, values: torch.Tensor) -> Sequence[torch.Tensor]:
        count = self._piece_bytes // values.element_size()
        return values.split(count) if len(values) > count else [values]

    def all_reduce(self, members: list[int], buffer: _device.Buffer) -> int | None:
        """Starts a sum and returns a handle for `wait`, or None to leave it to the engine."""
        group = self._groups.get(tuple(members))
        if group is None or (self._deterministic and len(members) > 2):
            return None
        _, _, dtype = buffer
        if dtype == "BF16" and self._is_gloo and torch.__version__ < "2.1":
            return None
        others = [worker for worker in members if worker != self._mesh.worker]
        values = _device.view(buffer)
        return self._collective(group.allreduce, values, others, may_wait=not self._stays_in_flight)

    def start_sum(self, values: torch.Tensor) -> int:
        """Starts a sum over all workers, and returns a handle for `wait`."""
        return self._collective(self._current_group().allreduce, values, self._others)

    def start_step_sum(self, values: torch.Tensor) -> int:
        """As `start_sum`, for a bucket of DDP's. No call between steps can be taken for it."""
        if self._timeouts or values.device != self._device or _timeline.recording is not None:
            return self._collective(self._main.allreduce, values, self._others)
        # On the host, the general way would cost a small bucket as much as its sum.
        self._peers.update(self._others)
        self._count_sum(values, self._others)
        work = self._start(self._others, self._main.allreduce, [values])
        return self._register(_Exchange([(work, self._others)], [values], []))

    def wait_in_step(self, handle: int) -> None:
        """Waits for a part of a backward pass, which `wait_for_step` ends."""
        self.progress.set_in_step(True)
        if _timeline.recording is not None or self._pending[handle].staged_receives:
            self.wait(handle)
        else:
            with totals.waiting():
                self._await_works(self._pending[handle])
            del self._pending[handle]

    def wait_for_step(self, handles: Sequence[int]) -> None:
        """Waits for the rest of a backward pass, which the watchdog counts as a step."""
        with self.progress.ending_step():
            for handle in handles:
                self.wait_in_step(handle)

    def gather(self, row: torch.Tensor) -> torch.Tensor:
        """Returns the table of all workers' rows, which are small and on the host."""
        table = row.new_zeros(self._mesh.workers, len(row))
        table[self._mesh.worker] = row
        return self.sum(table.view(-1)).view_as(table)

    def gather_messages(self, message: torch.Tensor) -> list[torch.Tensor]:
        """Returns all workers' messages, which are equally long."""
        received = [(worker, torch.empty_like(message)) for worker in self._others]
        self.wait(self._exchange([(worker, message) for worker in self._others], received))
        messages = [other for _, other in received]
        messages.insert(self._mesh.worker, message)
        return messages

    def wait(self, handle: int) -> None:
        exchange = self._pending[handle]
        with _timeline.span(_timeline.WAIT):
            stream = self._stream_for(exchange)
            with totals.waiting(), _device.on_stream(stream):
                self._await_works(exchange)
                # The host is about to read the values, or to post a collective that torch's
                # watchdog times.
                if exchange.staged_receives or self._script_groups is not None:
                    self.synchronize()
            with _device.on_stream(stream):
                for values, staged in exchange.staged_receives:
                    values.copy_(staged)
        if _timeline.recording is not None:
            _timeline.recording.add(_timeline.ARRIVED, id(exchange))
        del self._pending[handle]

    def _stream_for(self, exchange: _Exchange) -> "torch.cuda.Stream | None":
        """Values for the host take a stream of their own, which has no step's kernels queued."""
        if not (self.orders_streams and exchange.is_for_host):
            return None
        if self._download_stream is None:
            self._download_stream = _device.stream(self._device, is_new=True)
        return self._download_stream

    def _await_works(self, exchange: _Exchange) -> None:
        while exchange.works:
            work, awaited = exchange.works[0]
            start = time.monotonic()
            try:
                self._wait_for(work, self.progress.new_wait(awaited), start + self._timeout)
            except RuntimeError as error:
                self._fail(awaited, error, time.monotonic() - start)
            del exchange.works[0]  # gloo would wait for a second message.

    def _wait_for(self, work: "dist.Work", wait: _watchdog.Wait, deadline: float) -> None:
        if self._timeouts is not None:
            self._timeouts.wait_on_stream(work, wait)
            return
        self.progress.set_wait(wait)
        try:
            work.wait(_duration(deadline - time.monotonic()))
        finally:
            self.progress.set_wait(None)

    def checked_barrier(self, call: Call, *numbers: int) -> list[list[int]]:
        calls = list(Call)
        # The tag names the communicator too, because several may share a process group.
        tag = int(self._mesh.token[:8], 16) * len(calls) + calls.index(call)
        rows = torch.zeros(self._mesh.workers, 8, dtype=torch.int64, device="cpu")
        rows[self._mesh.worker, : 1 + len(numbers)] = torch.tensor([tag, *numbers], device="cpu")
        with self.progress.calling(call.value):
            answers = self.sum(rows.view(-1)).view(-1, 8).tolist()
        for worker, (their_tag, *_) in enumerate(answers):
            if their_tag == tag:
                continue
            their_call = calls[their_tag % len(calls)]
            here = f"{self._mesh.name(self._mesh.worker)} is in {call.value}"
            there = f"{self._mesh.name(worker)} is in {their_call.value}"
            if their_call is call:
                there += " of another model or optimizer"
            raise RunError(_watchdog.out_of_step_message(here, there))
        return [row[1 : 1 + len(numbers)] for row in answers]

    def _current_group(self) -> "dist.ProcessGroup":
        # A step's collective must not be matched with another worker's call between steps.
        return self._main if self.progress.has_step_collectives else self._between_steps

    def sum(self, values: torch.Tensor) -> torch.Tensor:
        self.wait(self.start_sum(values))
        return values

    def average(self, values: torch.Tensor, weight: float | None = None) -> torch.Tensor:
        if weight is None:
            return self.sum(values.div_(self._mesh.workers))
        total = self.sum(torch.tensor([weight], dtype=torch.float64, device="cpu"))
        return self.sum(values).div_(total.item())

    def broadcast(self, tensor: torch.Tensor, worker: int = 0) -> None:
        options = dist.BroadcastOptions()
        options.rootRank = self._group_ranks[worker]
        flat = tensor.reshape(-1).contiguous()
        self.wait(
            self._collective(
                lambda tensors: self._current_group().broadcast(tensors, options),
                flat.view(torch.uint8),
                self._others,
                "broadcast",
            )
        )
        # An expanded tensor cannot be written to, and is a constant that all have.
        if flat.data_ptr() != tensor.data_ptr() and not torch.equal(flat, tensor.reshape(-1)):
            tensor.copy_(flat.view(tensor.shape))

    def mean(self, tensor: torch.Tensor) -> None:
        if _device.is_gpu(self._device):
            for piece in pieces(tensor, _PIECE_BYTES // 4):
                self._mean(piece)
        else:
            # On the host the tensor stays whole, because its length decides the order of the sum.
            self._mean(tensor)

    def _mean(self, tensor: torch.Tensor) -> None:
        dtype = torch.promote_types(tensor.dtype, torch.float32)
        values = tensor.to(self._device).reshape(-1).to(dtype)
        reference = values.clone()
        self.broadcast(reference)
        change = self.sum((values - reference).masked_fill_(values == reference, 0))
        if change.any():
            tensor.copy_(reference.add_(change.div_(self._mesh.workers)).view(tensor.shape))

    def _close_connections(self) -> None:
        if not self._is_gloo:
            return  # StreamTimeoutMonitor reacts to the watchdog's diagnosis by itself.
        # gloo has no call for this, but closes a group's connections when a receive times out.
        for members, group in self._all_groups():
            ranks = sorted(self._mesh.peer_ranks[worker] for worker in members)
            group_rank = ranks.index(self._mesh.rank)
            for peer in set(range(len(members))) - {group_rank}:
                with contextlib.suppress(RuntimeError):
                    group.recv([self._byte()], peer, _UNUSED_TAG).wait(_duration(0))

    def abort(self) -> None:
        if self._timeouts is not None:
            self._timeouts.abort()
        if not self._is_gloo:
            return
        self._close_connections()
        for exchange in self._pending.values():
            for work, _ in exchange.works:
                with contextlib.suppress(RuntimeError):
                    work.wait(_duration(1))
        self._pending.clear()

    def close(self, wait: bool) -> None:
        _watchdog.unwatch(self.progress, has_ended=wait)
        if wait and self._is_gloo:
            self._exchange_close_messages()
        if self._pending or (self.orders_streams and not wait):
            self.abort()
        if self._timeouts is not None:
            self._timeouts.close()
        # NCCL destroys a group collectively, so an abandoned one stays for the next training.
        for group in self._lease.release(keeps_groups=self._is_abandoned and self.orders_streams):
            # The user may have destroyed all groups.
            with contextlib.suppress(RuntimeError, ValueError, AssertionError):
                dist.destroy_process_group(group)
        # A group keeps its connections while anything refers to it.
        self._groups = {}
        self._main = None  # type: ignore[assignment]
        self._between_steps = None  # type: ignore[assignment]

    def _exchange_close_messages(self) -> None:
        # gloo resets a connection when it closes it, which loses what the peer has not received.
        works = []
        for worker, post in itertools.product(self._peers, (self._main.recv, self._main.send)):
            with contextlib.suppress(RuntimeError):
                works.append(post([self._byte()], self._group_ranks[worker], _CLOSE_TAG))
        groups = [group for _, group in self._all_groups()]
        if self._is_abandoned:
            await_close = functools.partial(_await_close, works, groups)
            join = start_or_call(await_close, "starling-close", is_daemon=False)
            join(_ABANDON_SECONDS)
        else:
            _await_close(works, groups)

    def abandon(self) -> None:
        self._is_abandoned = True

    def _all_groups(self) -> list[tuple[Sequence[int], "dist.ProcessGroup"]]:
        return [*self._groups.items(), (range(self._mesh.workers), self._between_steps)]

    @staticmethod
    def _byte() -> torch.Tensor:
        return torch.zeros(1, dtype=torch.uint8, device="cpu")

    def _stage(self, values: torch.Tensor, exchange: _Exchange, is_received: bool) -> torch.Tensor:
        is_on_gpu = _device.is_gpu(values.device)
        exchange.uses_gpu_values |= is_on_gpu
        is_small = values.numel() * values.element_size() <= _PINNED_BYTES
        if self.orders_streams and is_small and not is_on_gpu:
            staged = _batches.upload(values, self._device)
        else:
            staged = values.to(self._device)
        exchange.tensors.append(staged)
        if is_received and staged is not values:
            exchange.staged_receives.append((values, staged))
        return staged

    def _collective(
        self,
        start: Callable[[list[torch.Tensor]], "dist.Work"],
        values: torch.Tensor,
        others: Sequence[int],
        name: str = "all-reduce",
        may_wait: bool = True,
    ) -> int:
        if may_wait and self.orders_streams and not _device.is_gpu(values.device):
            *leading, values = self._pieces(values)  # The GPU holds one of them at a time.
            for piece in leading:
                self.wait(self._collective(start, piece, others, name))
        exchange = _Exchange([], [], [])
        staged = self._stage(values, exchange, is_received=True)
        self._peers.update(others)
        if name == "all-reduce":
            self._count_sum(staged, others)
        exchange.works = [
            (self._start(others, start, [piece]), others) for piece in self._pieces(staged)
        ]
        if _timeline.recording is not None:
            arguments = {"bytes": staged.numel() * staged.element_size(), "with": list(others)}
            _timeline.recording.add(_timeline.POSTED, (id(exchange), name, arguments))
        return self._register(exchange)

    def _count_sum(self, values: torch.Tensor, others: Sequence[int]) -> None:
        """A ring leaves each node once, and the node's members share what it carries."""
        remote = len(self._mesh.remote_workers.intersection(others))
        if remote and not values.is_sparse:
            members = len(others) + 1
            in_ring = 2 * len(others) * values.numel() * values.element_size() // members
            totals.add_bytes(in_ring // (members - remote))

    def _register(self, exchange: _Exchange) -> int:
        if self._script_groups is not None and self._timeouts is not None:
            self._script_groups.extend_timeouts()
            self._timeouts.watch_stream(self._in_flight)
        handle = next(self._handles)
        self._pending[handle] = exchange
        return handle

    def _in_flight(self) -> InFlight | None:
        """Returns the oldest unfinished operation. It runs in another thread, so reads copies."""
        # A work that has failed counts as complete, while its kernel may still run.
        has_failed = self._timeouts is not None and self._timeouts.backend_has_failed()
        for exchange in list(self._pending.values()):
            for work, awaited in list(exchange.works):
                if has_failed or not work.is_completed():
                    return InFlight(id(work), self.progress.new_wait(awaited))
        return None

    def _fail(self, awaited: Sequence[int], error: Exception, waited: float = 0) -> NoReturn:
        if self._timeouts is not None:
            self._timeouts.check()  # Its abort may have caused this error.
        self.abort()
        raise RunError(self._explain(self.progress.new_wait(awaited), waited)) from error

    def _explain(self, wait: _watchdog.Wait, waited: float) -> str:
        text = _watchdog.diagnosis(self.progress, wait) or self._describe_failure(wait, waited)
        if self._script_groups is not None:
            self._script_groups.report_failure(text)
        return text

    def _describe_failure(self, wait: _watchdog.Wait, waited: float) -> str:
        symptom = "lost a connection"
        if waited >= 0.99 * self._timeout:
            symptom = f"has waited for {self._timeout:g} s (mixing.timeout_seconds)"
        name = self._mesh.name(self._mesh.worker)
        cause = _failure_attribution.describe_failed_workers(self._mesh, wait.workers)
        return f"{name} {symptom}: {cause}"
