"""What a site gives to one that joins, beside the engine's state (optim/elastic_worker.h)."""

import ctypes
import hashlib
import io
import pickle
from collections.abc import Iterable, Mapping, MutableMapping, Sequence
from typing import Any

import numpy
import torch

from starling import _engine, _warnings
from starling._errors import ConfigError
from starling._loop.engine import _engine_state
from starling._loop.engine._stepper import Phase, Stepper
from starling._loop.model._parameters import ignored, is_sharded, local

_SHARD, _NUMPY = "starling shard", "starling numpy"
_NUMPY_TYPES = numpy.generic, numpy.ndarray
_PLAIN = "tensors, NumPy's numbers and arrays, numbers, strings, lists and dicts"


def _digest(tensors: Iterable[torch.Tensor]) -> str:
    digest = hashlib.sha256()
    for tensor in tensors:
        values = tensor.cpu().contiguous()
        if size := values.numel() * values.element_size():
            digest.update((ctypes.c_char * size).from_address(values.data_ptr()))
    return digest.hexdigest()


def _mapped(value: Any, convert: Any) -> Any:
    """Returns a copy of nested containers in which `convert` has replaced tensors and arrays."""
    is_packed = type(value) is dict and (_SHARD in value or _NUMPY in value)
    if is_packed or isinstance(value, (torch.Tensor, *_NUMPY_TYPES)):
        return convert(value)
    if isinstance(value, dict):
        copy = value.copy()  # of its own type, with a state_dict's metadata left behind
        for key, item in value.items():
            copy[key] = _mapped(item, convert)
        return copy
    if type(value) in (list, tuple):
        return type(value)(_mapped(item, convert) for item in value)
    return value


def _pack_numpy(value: Any) -> Any:
    """Keeps the type, on which the bits of later arithmetic depend."""
    if isinstance(value, str):
        return str(value)
    is_array = isinstance(value, numpy.ndarray)
    if value.dtype.kind not in "biufc" or (is_array and type(value) is not numpy.ndarray):
        return value
    shape = list(value.shape) if is_array else None
    return {_NUMPY: value.tobytes().hex(), "type": value.dtype.str, "shape": shape}


def _unpack_numpy(packed: Mapping[str, Any]) -> Any:
    values = numpy.frombuffer(bytearray.fromhex(packed[_NUMPY]), packed["type"])
    return values[0] if packed["shape"] is None else values.reshape(packed["shape"])


def _pack(tensor: Any) -> Any:
    if isinstance(tensor, _NUMPY_TYPES):
        return _pack_numpy(tensor)
    values = local(tensor).to("cpu", copy=True)
    if tensor.device.type == "cpu" and not is_sharded(tensor):
        return values
    dims = [getattr(one, "dim", None) for one in tensor.placements] if is_sharded(tensor) else []
    return {_SHARD: values, "dims": dims, "shape": list(tensor.shape)}


def _to_bytes(state: Any) -> bytes:
    file = io.BytesIO()
    torch.save(_mapped(state, _pack), file)
    return file.getvalue()


def _from_bytes(saved: bytes) -> Any:
    # Older versions of torch read not even numbers in this way.
    return torch.load(io.BytesIO(saved), weights_only=torch.__version__ >= "2.4")


def _unless_plain_tensor(value: Any) -> Any:
    """Those always travel, and may be large."""
    is_plain = type(value) in (torch.Tensor, torch.nn.Parameter) or is_sharded(value)
    return None if is_plain else value


def _obstacle(state: Any, path: str) -> str:
    """Names the first part of `state` that a joiner could not read, or returns an empty text."""
    try:
        _from_bytes(_to_bytes(_mapped(state, _unless_plain_tensor)))
    except Exception:  # Pickling runs the code of any class.
        parts: Iterable[tuple[Any, Any]] = ()
        if isinstance(state, dict | list | tuple):
            parts = state.items() if isinstance(state, dict) else enumerate(state)
        inner = (_obstacle(item, f"{path}[{key!r}]") for key, item in parts)
        return next(filter(None, inner), f"{path}, of type {type(state).__name__}")
    return ""


def _state_of(one: Any) -> Any:
    return dict(one) if isinstance(one, MutableMapping) else one.state_dict()


def check_share(share: Any, travels: bool) -> list[Any]:
    if isinstance(share, Mapping) or not isinstance(share, Iterable):
        raise ConfigError(f"share is a list, such as [scheduler], not a {type(share).__name__}")
    objects = list(share)
    for one in objects:
        name = type(one).__name__
        if isinstance(one, torch.optim.Optimizer):
            raise ConfigError("share takes no optimizer; Starling hands over what a joiner needs")
        if not (isinstance(one, MutableMapping) or hasattr(one, "load_state_dict")):
            raise ConfigError(f"share takes dicts and objects with a state_dict(), not a {name}")
        if travels and (obstacle := _obstacle(_state_of(one), "state")):
            raise ConfigError(
                f"the state of the {name} in share cannot be sent because of {obstacle}; it may "
                f"hold only {_PLAIN}"
            )
    return objects


class HandOver:
    """The engine calls it between two steps, when the members change."""

    def __init__(self, stepper: Stepper, plain: Any, share: Sequence[Any]) -> None:
        self._stepper, self._session = stepper, stepper.session
        self._plain, self._share, self._has_read = plain, share, False
        self._steps, self._has_warned = 0, False
        self.is_downloading = False  # The state is partly this site's, and partly its donor's.

    def after_step(self) -> None:
        """Warns, after ever rarer steps, of a state that no joiner could take."""
        self._steps += 1
        if self._steps & (self._steps - 1):
            return
        # The optimizer's state_dict() would run the script's hooks.
        optimizer = self._session.optimizer
        groups = [{**group, "params": None} for group in self._session.groups()]
        states = {"the optimizer's param_groups": groups}
        if self._session.facts.replicated:  # No other method hands it over.
            states["the optimizer's state"] = list(getattr(optimizer, "state", {}).values())
        states |= {f"share[{i}]": _state_of(one) for i, one in enumerate(self._share)}
        for path, state in states.items():
            if not self._has_warned and (obstacle := _obstacle(state, path)):
                self._has_warned = True
                _warnings.warn(
                    f"no site can join or return, because of {obstacle}. A state that is sent to "
                    f"a site may hold only {_PLAIN}"
                )

    def engine(self, anew: bool) -> _engine.LoopWorker:
        stepper, session = self._stepper, self._session
        if not self._has_read:  # Later on, x may hold a download.
            self._has_read = True
            session.parameters.read()
            stepper.enter(Phase.IDLE)
        if anew:
            self.is_downloading = True
            stepper.restart()
        return session.engine

    def end(self) -> None:
        """Gives the model what was downloaded."""
        if self._has_read:
            self._has_read = self.is_downloading = False
            self._session.parameters.write()

    def _frozen(self) -> list[torch.Tensor]:
        model = self._session.model
        left_out = {*map(id, self._session.parameters.params), *ignored(model)}
        return [local(p) for p in model.parameters() if id(p) not in left_out]

    def _buffers(self) -> dict[str, torch.Tensor]:
        model = self._session.model
        own = ignored(model)
        stay = {local(b).data_ptr() for b in model.buffers() if id(b) in own}
        buffers = self._session.parameters.buffers().items()
        return {name: b for name, b in buffers if b.data_ptr() not in stay and 0 not in b.stride()}

    def digest_of_state(self) -> str:
        session, entries = self._session, self._stepper.entries()
        names = sorted(_engine_state.shared(entries, session.facts) - _engine_state.COUNTERS)
        tensors = [entry for name in names if isinstance(entry := entries[name], torch.Tensor)]
        if self._stepper.steps == 0 or session.facts.workers_are_equal:
            tensors = [session.parameters.x, *self._buffers().values()]
        return _digest(tensors)

    def digest_of_frozen(self) -> str:
        return _digest(self._frozen())

    def save_frozen(self) -> bytes:
        return _to_bytes({"frozen": self._frozen()})

    def save(self, with_optimizer: bool) -> bytes:
        entries, plain = self._stepper.entries(), dict(self._plain.state_dict())
        return _to_bytes(
            {
                "counters": {name: entries[name] for name in _engine_state.COUNTERS},
                "buffers": self._buffers(),
                "optimizer": plain if with_optimizer else {**plain, "state": {}},
                "share": [*map(_state_of, self._share)],
            }
        )

    def _unpack(self, packed: Any) -> Any:
        if not isinstance(packed, dict):
            return packed
        if _NUMPY in packed:
            return _unpack_numpy(packed)
        parameters = self._session.parameters
        values = packed[_SHARD].to(parameters.device)
        if not packed["dims"]:
            return values
        from torch.distributed.tensor import DTensor, Replicate, Shard

        mesh = next(p.device_mesh for p in parameters.params if is_sharded(p))
        placements = [Replicate() if dim is None else Shard(dim) for dim in packed["dims"]]
        whole = torch.empty(packed["shape"], device="meta")
        return DTensor.from_local(
            values, mesh, placements, shape=whole.shape, stride=whole.stride()
        )

    def load(self, saved: bytes) -> None:
        try:
            packed = _from_bytes(saved)
        except pickle.UnpicklingError as error:
            raise ConfigError(
                f"the state of the site that gives this one its model holds more than {_PLAIN}, "
                "in its optimizer or in share"
            ) from error
        session, state = self._session, _mapped(packed, self._unpack)
        if "frozen" in state:
            for own, theirs in zip(self._frozen(), state["frozen"], strict=True):
                own.copy_(theirs)
            return
        if len(state["share"]) != len(self._share):
            raise ConfigError(
                f"share has {len(self._share)} objects here, and {len(state['share'])} at the "
                "site that gives this one its model"
            )
        _engine_state.restore(session.engine, state["counters"], whole=False)
        self._stepper.resume_at(session.engine.steps(), tokens=0)
        for name, buffer in self._buffers().items():
            buffer.copy_(state["buffers"][name])
        self._plain.load_state_dict(state["optimizer"])
        for one, theirs in zip(self._share, state["share"], strict=True):
            if isinstance(one, MutableMapping):
                one.clear()
                one.update(theirs)
            else:
                one.load_state_dict(theirs)
