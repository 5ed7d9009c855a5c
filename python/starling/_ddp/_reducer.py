"""Averages gradients bucket by bucket: in a backward pass that all replicas make, or on request."""

import contextlib
import dataclasses
import functools
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

import torch

from starling._base import _torch_internals
from starling._base._errors import RunError
from starling._base.gpu._instants import Instant
from starling._ddp._buckets import ONE_BUCKET, Bucket, BucketSizes, assign
from starling._ddp._group import ReplicaGroup
from starling._ddp._status import PendingStatus
from starling._ddp._wait_meter import WaitMeter
from starling._model import _hooks
from starling._model._script_time import script_clock

if TYPE_CHECKING:
    from torch.utils.hooks import RemovableHandle


class ReducerSettings(NamedTuple):
    """The arguments of DDP that decide its buckets, and what the script is doing."""

    sizes: BucketSizes
    keeps_order: bool  # as with find_unused_parameters=True
    may_sync: Callable[[], bool]  # False in no_sync()
    is_training: Callable[[], bool]
    after_pass: Callable[[], None]  # follows each backward pass that was averaged


class _InFlight(NamedTuple):
    """The all-reduce of a bucket."""

    bucket: Bucket
    sent: torch.Tensor
    handle: int


@dataclasses.dataclass
class _Pass:
    """A backward pass that this process has announced."""

    announcement: PendingStatus
    awaited: list[set[int]]  # by bucket
    arrivals: dict[int, None] = dataclasses.field(default_factory=dict)  # in their order
    is_common: bool | None = None  # whether all processes make it, once that is known
    in_flight: list[_InFlight] = dataclasses.field(default_factory=list)
    first_bucket: Instant | None = None


class GradientReducer:
    """Leaves the replicas' mean in the gradients, or notes which of them are still local."""

    def __init__(self, settings: ReducerSettings, meter: WaitMeter) -> None:
        self._settings = settings
        self._meter = meter
        self._group: ReplicaGroup | None = None
        self._sends_bfloat16 = False
        self.params: list[torch.Tensor] = []
        self.index_of: dict[int, int] = {}  # by id
        self.order: list[int] | None = None  # in which the first process has got its gradients
        self._hooks: list[RemovableHandle] = []
        self._pass: _Pass | None = None
        self._unused: set[int] = set()  # in the last pass
        self._has_repeated_gradients = False
        self._was_link_behind = False  # at the end of the last pass
        self._overlaps = True
        self._is_local_until_update = False
        self._failure: RunError | None = None
        self.means: set[int] = set()  # the parameters whose gradient is known to be the mean
        self.has_averaged = False  # since the last update
        self.is_spoiled = False  # A gradient was changed while it was in flight.
        self.latest: list[Bucket] = []  # of the last all-reduce
        self._bytes_sent = 0

    def set_group(self, group: ReplicaGroup | None, sends_bfloat16: bool = False) -> None:
        self._group = group
        self._sends_bfloat16 = sends_bfloat16
        if group is None:
            self.close()
        elif not self._hooks:
            self._register_hooks()

    def cover(self, params: list[torch.Tensor]) -> None:
        """Takes other parameters, whose present gradients count as local."""
        self.close()
        self.params = params
        self.index_of = {id(parameter): index for index, parameter in enumerate(params)}
        self.means = set()
        self._unused = set()
        self.set_order(None)
        if self._group is not None:
            self._register_hooks()

    def _register_hooks(self) -> None:
        on_gradient = _hooks.not_compiled(_hooks.weakly(self._on_gradient))
        self._hooks = [
            _hooks.after_gradient(parameter, functools.partial(on_gradient, index))
            for index, parameter in enumerate(self.params)
        ]

    def set_order(self, order: list[int] | None) -> None:
        """DDP begins with one bucket, and then cuts the order of its first backward pass."""
        everything = list(range(len(self.params)))
        self.order = order if order is not None and sorted(order) == everything else None
        self._of_subsets: dict[tuple[int, ...], list[Bucket]] = {}
        self._buckets = self._make_buckets(everything)
        self._bucket_of = {
            index: number for number, bucket in enumerate(self._buckets) for index in bucket.indices
        }

    def _make_buckets(self, indices: Collection[int]) -> list[Bucket]:
        settings = self._settings
        if settings.keeps_order:
            cuts = assign(self.params, sorted(indices), settings.sizes)[::-1]
        elif self.order is None:
            cuts = assign(self.params, sorted(indices), ONE_BUCKET)
        else:
            wanted = set(indices)
            cuts = assign(self.params, [i for i in self.order if i in wanted], settings.sizes)
        return [Bucket(self.params, cut) for cut in cuts]

    @property
    def overlaps(self) -> bool:
        return self._overlaps and not (self._group and self._group.status.stalls_often)

    def set_overlaps(self, overlaps: bool) -> None:
        """Without overlap, gradients are always averaged in step(). All processes set it alike."""
        self._overlaps = overlaps

    @property
    def last_bucket_share(self) -> float:
        sizes = [bucket.nbytes for bucket in self._buckets]
        return sizes[-1] / sum(sizes) if self.overlaps and sizes else 1

    def take_bytes_sent(self) -> int:
        sent = self._bytes_sent
        self._bytes_sent = 0
        return sent

    def _on_gradient(self, index: int, *_: object) -> None:
        self.means.discard(index)
        current = self._pass or self._begin_pass()
        if current is None or current.is_common is False:
            return
        bucket = self._bucket_of[index]
        if index in current.arrivals:  # Reentrant checkpointing does that to shared parameters.
            self._has_repeated_gradients = True
        current.arrivals[index] = None
        if bucket < len(current.in_flight):
            self.is_spoiled = True
            return
        current.awaited[bucket].discard(index)
        # Only the first pass can show that it is safe to send before the end.
        if current.awaited[len(current.in_flight)] or self._has_repeated_gradients:
            return
        if self.latest and self._may_decide(current):
            with self._meter.sending():
                self._send_complete_buckets(current)

    def _may_decide(self, current: _Pass) -> bool:
        """The pass goes on until the statuses arrive, unless the link sets the pace."""
        assert self._group is not None
        needs_fixed_order = self._group.comm.orders_streams
        if current.is_common is not None or needs_fixed_order or self._was_link_behind:
            return True
        return self._group.status.has_arrived(current.announcement)

    def _begin_pass(self) -> _Pass | None:
        if self._is_local_until_update or not (self.overlaps and self._settings.may_sync()):
            return None
        assert self._group is not None
        with self._deferring_failure(), script_clock.stopped():
            announcement = self._group.status.announce_backward([self._settings.is_training()])
            if announcement is not None:
                absent = {i for i in self._unused if not _hooks.gets_gradient(self.params[i])}
                awaited = [set(bucket.indices) - absent for bucket in self._buckets]
                self._pass = _Pass(announcement, awaited)
                _hooks.after_whole_backward(self.end_pass)
        self._is_local_until_update = self._pass is None
        return self._pass

    @contextlib.contextmanager
    def _deferring_failure(self) -> Iterator[None]:
        """One process may make a backward pass after the others have ended, but no further step."""
        try:
            yield
        except RunError as error:
            self._failure = error

    def _is_common(self, current: _Pass) -> bool:
        assert self._group is not None
        if current.is_common is None:
            current.is_common = False
            with self._deferring_failure():
                current.is_common = self._group.status.are_all_in_backward(current.announcement)
            self._is_local_until_update = not current.is_common
        return current.is_common

    def _send_complete_buckets(self, current: _Pass) -> None:
        if not self._is_common(current):
            return
        if current.first_bucket is None:
            current.first_bucket = self._meter.now()
        for number in range(len(current.in_flight), len(self._buckets)):
            if current.awaited[number]:
                return
            current.in_flight.append(self._send(self._buckets[number]))

    @torch.no_grad()
    def _send(self, bucket: Bucket) -> _InFlight:
        assert self._group is not None
        size = self._group.size
        bucket.collect(1 / size)
        sent = bucket.values
        if self._sends_bfloat16 and sent.element_size() > 2:
            sent = sent.bfloat16()
        self._bytes_sent += 2 * (size - 1) * sent.nbytes // size
        return _InFlight(bucket, sent, self._group.comm.start_sum(sent))

    @torch.no_grad()
    def _receive(self, in_flight: list[_InFlight]) -> None:
        assert self._group is not None
        for bucket, sent, handle in in_flight:
            self._group.comm.wait(handle)
            if sent is not bucket.values:
                bucket.values.copy_(sent)
            bucket.hand_out()
            self.means.update(bucket.indices)
        self.latest = [one.bucket for one in in_flight]

    def end_pass(self) -> None:
        """Also ends a pass that an exception or a step() in a gradient's hook has interrupted."""
        current = self._pass
        self._pass = None
        with script_clock.stopped():
            if current is not None and self._is_common(current):
                self._complete(current)

    def _complete(self, current: _Pass) -> None:
        current.awaited = [set() for _ in self._buckets]
        with self._meter.sending():
            self._send_complete_buckets(current)
        last_bucket = self._meter.now()
        self._was_link_behind = not self._have_ended(current.in_flight[:-1])
        self._receive(current.in_flight)
        assert current.first_bucket is not None
        self._meter.add_reduction(current.first_bucket, last_bucket)
        self.has_averaged = True
        self._unused = self._bucket_of.keys() - current.arrivals.keys()
        if self.order is None and not self._settings.keeps_order:
            self._agree_on_order([*current.arrivals, *sorted(self._unused)])
        self._settings.after_pass()

    def _have_ended(self, in_flight: list[_InFlight]) -> bool:
        assert self._group is not None
        return not in_flight or self._group.comm.has_ended(in_flight[-1].handle)

    def _agree_on_order(self, own: list[int]) -> None:
        assert self._group is not None
        order = torch.tensor(own, device="cpu")
        self._group.comm.broadcast(order)
        self.set_order(order.tolist())

    def before_update(self) -> None:
        self.end_pass()
        if self._failure is not None:
            raise self._failure
        if _torch_internals.running_node() is not None:  # The script updates in gradient hooks.
            self._overlaps = False

    def after_update(self, params: Sequence[torch.Tensor]) -> None:
        # The script may set the next gradients itself, without any hook.
        self.means.difference_update(self.index_of.get(id(one)) for one in params)
        self._is_local_until_update = False
        self.has_averaged = False
        self.is_spoiled = False

    def average(self, indices: Sequence[int]) -> None:
        """Averages the gradients of these parameters now. All processes call it."""
        buckets = self._buckets
        if len(indices) < len(self.params):
            key = tuple(indices)
            buckets = self._of_subsets.get(key) or self._make_buckets(key)
            self._of_subsets[key] = buckets
        with self._meter.sending():
            in_flight = [self._send(bucket) for bucket in buckets]
        last_bucket = self._meter.now()
        self._receive(in_flight)
        self._meter.add_reduction(last_bucket, last_bucket)

    def close(self) -> None:
        while self._hooks:
            self._hooks.pop().remove()
        self.latest = []
