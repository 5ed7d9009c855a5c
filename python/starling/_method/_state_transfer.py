"""Sends the Python side of a site's state to a site that joins.

The engine sends its own state (optim/elastic_worker.h).
"""

import abc
import functools
import io
import pickle
import threading
from collections.abc import Callable, Iterable, Mapping, MutableMapping, Sequence
from typing import Any

import numpy
import torch

from starling import _engine
from starling._base import _nested, _warnings
from starling._base._engine_callbacks import MoveBytes
from starling._base._errors import ConfigError
from starling._base._torch_internals import load_from_peer
from starling._base.gpu import _device
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._method.engine._schedule import AutoSchedule
from starling._method.engine._stepper import Phase, Stepper
from starling._method.lanes._lanes import LocalLane
from starling._method.plan import _engine_state
from starling._model._bytes import digest_of, stream
from starling._model._optimizer_patch import StateDictMethods
from starling._model._optimizer_state import has_trained_moments
from starling._model._parameters import ignored, is_sharded, local

_SHARD = "starling shard"
_NUMPY = "starling numpy"
_NUMPY_TYPES = numpy.generic, numpy.ndarray
_SENDABLE = "tensors, NumPy's numbers and arrays, numbers, strings, lists and dicts"
_SHARDS_IN_SHARE = (
    "share holds sharded tensors, so every site needs FSDP2 with as many processes as the run has "
    "lanes"
)
_MAX_INLINE_ENTRIES = 1 << 10  # A tensor of more elements is sent after the state that holds it.


def _is_packed(value: object) -> bool:
    return type(value) is dict and (_SHARD in value or _NUMPY in value)


def _copy_container(value: object) -> _nested.Container | None:
    if isinstance(value, dict) and not _is_packed(value):
        return value.copy()  # This keeps the type, and drops a state_dict's metadata.
    if type(value) is list or type(value) is tuple:
        return value[:]
    return None


def _map_tensors(value: object, convert: Callable[[Any], object]) -> Any:
    """Returns a copy in which `convert` has replaced tensors and arrays, packed ones included."""

    def convert_leaf(leaf: object) -> object:
        if _is_packed(leaf) or isinstance(leaf, (torch.Tensor, *_NUMPY_TYPES)):
            return convert(leaf)
        return leaf

    return _nested.map_leaves(value, convert_leaf, _copy_container)


def _pack_numpy(value: numpy.generic | numpy.ndarray) -> object:
    """Encodes a NumPy value with its dtype, on which the bits of later arithmetic depend."""
    if isinstance(value, str):
        return str(value)
    is_array = isinstance(value, numpy.ndarray)
    if value.dtype.kind not in "biufc" or (is_array and type(value) is not numpy.ndarray):
        return value
    shape = list(value.shape) if is_array else None
    return {_NUMPY: value.tobytes().hex(), "type": value.dtype.str, "shape": shape}


def _unpack_numpy(packed: Mapping[str, Any]) -> object:
    values = numpy.frombuffer(bytearray.fromhex(packed[_NUMPY]), packed["type"])
    return values[0] if packed["shape"] is None else values.reshape(packed["shape"])


def _pack(
    streamed: list[torch.Tensor], tensor: torch.Tensor | numpy.generic | numpy.ndarray
) -> object:
    """Encodes a tensor or NumPy value. A large tensor goes into `streamed`, and leaves a stub."""
    if isinstance(tensor, _NUMPY_TYPES):
        return _pack_numpy(tensor)
    values = local(tensor)
    dims = []
    if is_sharded(tensor):
        dims = [getattr(placement, "dim", None) for placement in tensor.placements]
    packed = {"dims": dims, "shape": list(tensor.shape), "on_host": values.device.type == "cpu"}
    is_dense = (
        type(values) is torch.Tensor and values.layout == torch.strided and not values.is_quantized
    )
    if not is_dense or values.numel() <= _MAX_INLINE_ENTRIES or values.is_complex():
        return {**packed, _SHARD: values.to("cpu", copy=True)}
    streamed.append(values)
    form = [list(values.shape), list(torch.empty_like(values, device="meta").stride())]
    return {**packed, _SHARD: values.new_empty(0, device="cpu"), "form": form}


def _to_bytes(state: object, streamed: list[torch.Tensor]) -> bytes:
    file = io.BytesIO()
    torch.save(_map_tensors(state, functools.partial(_pack, streamed)), file)
    return file.getvalue()


def _unless_plain_tensor(value: Any) -> object:
    """Drops ordinary tensors from a trial, since they can always be sent and may be large."""
    is_plain = type(value) in (torch.Tensor, torch.nn.Parameter) or is_sharded(value)
    return None if is_plain else value


def _can_send(state: object) -> bool:
    try:
        load_from_peer(_to_bytes(_map_tensors(state, _unless_plain_tensor), []))
    except Exception:  # Pickling runs the code of any class.
        return False
    return True


def _unsendable_part(state: object, path: str) -> str:
    """Names the first part of `state` that a joiner could not read, or returns an empty text."""
    if _can_send(state):
        return ""
    ancestors = set()
    while True:
        ancestors.add(id(state))
        for key, item in _nested.items(state):
            if id(item) not in ancestors and not _can_send(item):
                state = item
                path += f"[{key!r}]"
                break
        else:
            return f"{path}, of type {type(state).__name__}"


def _state_of(shared_object: Any) -> Any:
    if isinstance(shared_object, MutableMapping):
        return dict(shared_object)
    return shared_object.state_dict()


def check_share(share: object, is_sent: bool) -> list[Any]:
    if isinstance(share, Mapping) or not isinstance(share, Iterable):
        raise ConfigError(f"share is a list, such as [scheduler], not a {type(share).__name__}")
    objects = list(share)
    for shared_object in objects:
        name = type(shared_object).__name__
        if isinstance(shared_object, torch.optim.Optimizer):
            raise ConfigError("share takes no optimizer; Starling hands over what a joiner needs")
        if not (
            isinstance(shared_object, MutableMapping) or hasattr(shared_object, "load_state_dict")
        ):
            raise ConfigError(f"share takes dicts and objects with a state_dict(), not a {name}")
        # An older torch reads few types safely, so there StateTransfer only warns.
        refuses = is_sent and torch.__version__ >= "2.4"
        if refuses and (unsendable := _unsendable_part(_state_of(shared_object), "state")):
            raise ConfigError(
                f"the state of the {name} in share cannot be sent because of {unsendable}; it may "
                f"hold only {_SENDABLE}"
            )
    return objects


class OptionalShare(abc.ABC):
    """An object in `share` that other sites may lack."""

    @abc.abstractmethod
    def state_dict(self) -> dict[str, Any]:
        """Returns a state with keys that no other such object has."""

    @abc.abstractmethod
    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Takes over the keys that it knows."""


class StateTransfer:
    """Sends buffers, optimizer state and `share` to a joining site, or receives them.

    The engine calls it between two steps, when the members change.
    """

    def __init__(
        self, stepper: Stepper, state_methods: StateDictMethods, share: Sequence[Any]
    ) -> None:
        self._stepper = stepper
        self._session = stepper.session
        self._state_methods = state_methods
        self._share = [one for one in share if not isinstance(one, OptionalShare)]
        self._optional = [one for one in share if isinstance(one, OptionalShare)]
        self._has_read = False
        self._steps = 0
        self._has_warned = False
        self.is_downloading = False  # The state is partly this site's, and partly its donor's.
        self._lock = threading.Lock()  # Lanes call from threads of their own.
        optimizer = self._session.optimizer
        self._is_trained = stepper.steps > 0 or bool(optimizer and has_trained_moments(optimizer))
        self._check_for_lanes()

    def after_step(self) -> None:
        """Warns of a state that no joiner could read. It checks after steps 1, 2, 4 and so on."""
        self._steps += 1
        if self._steps & (self._steps - 1):
            return
        # The optimizer's state_dict() would run the script's hooks.
        optimizer = self._session.optimizer
        groups = [{**group, "params": None} for group in self._session.groups()]
        states = {"the optimizer's param_groups": groups}
        if self._session.facts.replicated:  # No other method transfers it.
            states["the optimizer's state"] = list(getattr(optimizer, "state", {}).values())
        states |= {
            f"share[{i}]": _state_of(shared_object) for i, shared_object in enumerate(self._share)
        }
        for path, state in states.items():
            if not self._has_warned and (unsendable := _unsendable_part(state, path)):
                self._has_warned = True
                _warnings.warn(
                    f"no site can join or return, because of {unsendable}. A state that is sent to "
                    f"a site may hold only {_SENDABLE}"
                )

    def engine(self, anew: bool) -> _engine.LoopWorker:
        if not self._has_read:  # Later on, x may hold a download.
            self._has_read = True
            self._session.parameters.read()
            self._stepper.enter(Phase.IDLE)
        if anew:
            self._stepper.restart()
        return self._session.local_engine

    def begin_download(self) -> None:
        self.is_downloading = True

    def end(self) -> None:
        """Gives the model what was downloaded."""
        if self._has_read:
            self._has_read = False
            self.is_downloading = False
            self._session.parameters.write()

    def _frozen(self) -> list[torch.Tensor]:
        return [*map(local, self._session.parameters.frozen())]

    def _buffers(self) -> dict[str, torch.Tensor]:
        model = self._session.model
        ignored_ids = ignored(model)
        ignored_addresses = {local(b).data_ptr() for b in model.buffers() if id(b) in ignored_ids}
        buffers = self._session.parameters.buffers().items()
        return {
            name: b
            for name, b in buffers
            if b.data_ptr() not in ignored_addresses and 0 not in b.stride()
        }

    def of_lane(self, lane: LocalLane) -> "_LaneStateTransfer":
        return _LaneStateTransfer(self, lane)

    def change_lanes(self, count: int) -> None:
        self._stepper.change_lanes(count, keeps_pending_step=False)
        self._check_for_lanes()

    def _check_for_lanes(self) -> None:
        def check(value: Any) -> None:
            if is_sharded(value):
                raise ConfigError(_SHARDS_IN_SHARE)

        if self._session.exchange_layout.lanes:
            for shared_object in self._share:
                _map_tensors(_state_of(shared_object), check)

    def broadcast_in_worker(self, intra_group: IntraWorkerGroup) -> None:
        """Broadcasts the Python side of the state from the site's first process to the others."""

        def move(address: int, size: int) -> bool:
            intra_group.broadcast(_device.view((address, size, "U8")), 0)
            return True

        if intra_group.rank == 0:
            self.save(move, frozen=False, with_optimizer=True)
        else:
            self.load(move, frozen=False, with_optimizer=True)

    def digest_of_state(self, lane: LocalLane | None = None) -> str:
        session = self._session
        entries = _engine_state.entries(lane.engine) if lane else self._stepper.entries()
        names = sorted(_engine_state.shared(entries, session.facts) - _engine_state.COUNTERS)
        tensors = [entry for name in names if isinstance(entry := entries[name], torch.Tensor)]
        if self._stepper.steps == 0 or session.facts.workers_are_equal:
            tensors = [(lane or session.parameters).x, *self._buffers().values()]
        return digest_of(tensors)

    def digest_of_frozen(self) -> str:
        return digest_of(self._frozen())

    def save(self, move: MoveBytes, frozen: bool, with_optimizer: bool) -> None:
        if frozen:
            stream(self._frozen(), move, receives=False)
            return
        with self._lock:
            self._send(move, with_optimizer)

    def _send(self, move: MoveBytes, with_optimizer: bool) -> None:
        entries = _engine_state.entries(self._session.engine)
        optimizer_state = dict(self._state_methods.state_dict())
        state = {
            "auto": self._stepper.timetable and self._stepper.timetable.schedule.to_text(),
            "counters": {name: entries[name] for name in _engine_state.COUNTERS},
            "is_trained": self._is_trained or self._stepper.steps > 0,
            "buffers": [*self._buffers().values()],
            "optimizer": optimizer_state if with_optimizer else {**optimizer_state, "state": {}},
            "share": [*map(_state_of, self._share)],
            "optional": {k: v for one in self._optional for k, v in one.state_dict().items()},
        }
        streamed: list[torch.Tensor] = []
        saved = torch.frombuffer(bytearray(_to_bytes(state, streamed)), dtype=torch.uint8)
        stream([torch.tensor([len(saved)], device="cpu"), saved, *streamed], move, receives=False)

    def _unpack(self, streamed: list[torch.Tensor], packed: object) -> object:
        if not isinstance(packed, dict):
            return packed
        if _NUMPY in packed:
            return _unpack_numpy(packed)
        parameters = self._session.parameters
        values = packed[_SHARD].to("cpu" if packed["on_host"] else parameters.device)
        if "form" in packed:
            values = values.new_empty_strided(*packed["form"])
            streamed.append(values)
        if not packed["dims"]:
            return values
        if self._session.exchange_layout.lanes or not parameters.sharded:
            raise ConfigError(_SHARDS_IN_SHARE)
        from torch.distributed.tensor import DTensor, Replicate, Shard

        device_mesh = next(p.device_mesh for p in parameters.params if is_sharded(p))
        placements = [Replicate() if dim is None else Shard(dim) for dim in packed["dims"]]
        whole = torch.empty(packed["shape"], device="meta")
        return DTensor.from_local(
            values, device_mesh, placements, shape=whole.shape, stride=whole.stride()
        )

    def _receive(self, move: MoveBytes) -> dict[str, Any] | None:
        """Returns what `save` has sent, or None if the download was cut short."""
        size = torch.zeros(1, dtype=torch.int64, device="cpu")
        if not stream([size], move, receives=True):
            return None
        saved = bytearray(int(size))
        if not stream([torch.frombuffer(saved, dtype=torch.uint8)], move, receives=True):
            return None
        try:
            packed = load_from_peer(bytes(saved))
        except pickle.UnpicklingError as error:
            raise ConfigError(
                f"the state of the site that gives this one its model holds more than {_SENDABLE}, "
                "in its optimizer or in share"
            ) from error
        streamed: list[torch.Tensor] = []
        state = _map_tensors(packed, functools.partial(self._unpack, streamed))
        return state if stream(streamed, move, receives=True) else None

    def load(self, move: MoveBytes, frozen: bool, with_optimizer: bool) -> None:
        session = self._session
        if frozen:
            stream(self._frozen(), move, receives=True)
            return
        if with_optimizer and session.optimizer is not None and not session.exchange_layout.lanes:
            session.optimizer.state.clear()  # This frees memory for the donor's state.
        state = self._receive(move)
        if state is not None:
            with self._lock:
                self._apply(state)

    def _apply(self, state: dict[str, Any]) -> None:
        session = self._session
        if len(state["share"]) != len(self._share):
            raise ConfigError(
                f"share has {len(self._share)} objects here, and {len(state['share'])} at the "
                "site that gives this one its model"
            )
        if self._is_trained and self._stepper.steps == 0 and not state.get("is_trained", True):
            raise ConfigError(
                "this site has loaded a trained model without its step, so another site's "
                "untrained model would replace it. Give the checkpoint's step to "
                "steps(total, start=step), and start all sites again"
            )
        _engine_state.restore(session.engine, state["counters"], whole=False)
        self._stepper.resume_at(session.local_engine.steps(), tokens=0)
        if self._stepper.timetable is not None:
            schedule = AutoSchedule.from_text(state["auto"])
            self._stepper.timetable.restore(schedule, self._stepper.steps, has_own_progress=False)
        for buffer, received in zip(self._buffers().values(), state["buffers"], strict=True):
            buffer.copy_(received)
        self._state_methods.load_state_dict(state["optimizer"])
        for shared_object, received in zip(self._share, state["share"], strict=True):
            if isinstance(shared_object, MutableMapping):
                shared_object.clear()
                shared_object.update(received)
            else:
                shared_object.load_state_dict(received)
        for optional in self._optional:
            optional.load_state_dict(state.get("optional", {}))


class _LaneStateTransfer:
    """The state transfer of one lane before one step, which records what the lane downloads."""

    def __init__(self, parent: StateTransfer, lane: LocalLane) -> None:
        self._parent = parent
        self._lane = lane
        self.has_state = False
        self.has_frozen = False

    def engine(self, anew: bool) -> _engine.LoopWorker:
        self._lane.mark_changed(self._lane.elements)  # New members may reset the error feedback.
        if anew:
            self._lane.restart()
        return self._lane.engine

    def begin_download(self) -> None:
        self.has_state = True
        self._parent.begin_download()

    def digest_of_state(self) -> str:
        return self._parent.digest_of_state(self._lane)

    def digest_of_frozen(self) -> str:
        return digest_of(self._lane.frozen.values())

    def save(self, move: MoveBytes, frozen: bool, with_optimizer: bool) -> None:
        if frozen:
            stream(self._lane.frozen.values(), move, receives=False)
        else:
            self._parent.save(move, frozen, with_optimizer)

    def load(self, move: MoveBytes, frozen: bool, with_optimizer: bool) -> None:
        if frozen:
            self.has_frozen = True
            stream(self._lane.frozen.values(), move, receives=True)
        else:
            self._parent.load(move, frozen, with_optimizer)
