"""The random generators that users' code draws from. interpreter.h says who may use them when."""

import contextlib
import ctypes
import functools
import pickle
import random
import types
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import numpy
import torch

_DEPTH = 8  # of attributes within which generators are looked for
_ENTRIES = 1000  # larger containers hold data, not generators


def begin(stream: int, gpus: bool = True) -> None:
    """Seeds the global generators of Python, NumPy and torch."""
    begin_others(stream)
    begin_torch(stream, gpus)


def begin_others(stream: int) -> None:
    """Seeds those of Python and NumPy, which takes twenty times as long as that of torch."""
    random.seed(stream)
    numpy.random.seed([stream & 0xFFFFFFFF, stream >> 32])


def begin_torch(stream: int, gpus: bool = True) -> None:
    torch.default_generator.manual_seed(stream)
    if gpus and torch.cuda.is_initialized():
        torch.cuda.manual_seed_all(stream)


def _twisters_in_place() -> Callable[[], Any] | None:
    """Returns a quick way to tell where the generators of Python and NumPy stand, if it is sound.

    Each is a Mersenne Twister: 624 words and an index. A draw moves the index, and a new block or
    seed changes the first words, so these are read where they lie. get_state() takes 30 times as
    long.
    """
    of_python, of_numpy = vars(random)["_inst"], numpy.random.mtrand._rand
    bits, words = of_numpy._bit_generator, ctypes.c_uint32 * 625
    if type(bits) is not numpy.random.MT19937:
        return None
    first = words.from_address(id(of_python) + object.__basicsize__)  # the index leads
    second = words.from_address(bits.ctypes.state_address)
    _, keys, used, *_ = of_numpy.get_state()
    if (*first[1:], first[0]) != of_python.getstate()[1] or second[:] != [*keys, used]:
        return None
    return lambda: of_numpy._bit_generator is bits and (*first[:4], *second[:3], second[624])


_twisters = _twisters_in_place()


def position_of_others() -> int:
    """Returns a digest of where the generators of Python and NumPy stand."""
    found = _twisters and _twisters()
    return hash(found or (random.getstate(), pickle.dumps(numpy.random.get_state(legacy=False))))


def position() -> int:
    """Returns a digest of where the global generators stand."""
    gpus = torch.cuda.get_rng_state_all() if torch.cuda.is_initialized() else []
    states = [state.numpy().tobytes() for state in [torch.default_generator.get_state(), *gpus]]
    return hash((position_of_others(), *states))


@contextlib.contextmanager
def forked(stream: int, gpus: bool = True) -> Iterator[None]:
    """Seeds the global generators of the CPU, and puts them back afterwards."""
    states = random.getstate(), numpy.random.get_state(), torch.default_generator.get_state()
    begin(stream, gpus)
    try:
        yield
    finally:
        random.setstate(states[0])
        numpy.random.set_state(states[1])
        torch.default_generator.set_state(states[2])


def seed_unseeded() -> None:
    """Lets numpy.random.default_rng() take its seed from `random` and not from the system."""
    make = numpy.random.default_rng

    @functools.wraps(make)
    def default_rng(seed: Any = None) -> Any:
        return make(random.getrandbits(128) if seed is None else seed)

    numpy.random.default_rng = default_rng


_announcing: dict[int, Callable[..., Any]] = {}  # by the id of the function that each wraps


def announce_draws(claim: Callable[[], None], users_modules: Iterable[types.ModuleType]) -> None:
    """Lets the functions that use the global generators call `claim` first.

    Operators of torch are not among them; its dispatcher sees those.
    """

    def announcing(function: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(function)
        def wrapper(*arguments: Any, **options: Any) -> Any:
            claim()
            return function(*arguments, **options)

        return _announcing.setdefault(id(function), wrapper)

    if not _announcing:
        of_numpy = set(dir(numpy.random.RandomState)) - {"get_state", "set_state"}
        of_python = set(dir(random.Random)) - {"getstate", "setstate"}
        # Activation checkpointing saves the generator's state ahead of the first draw.
        of_torch = {"get_rng_state", "manual_seed"}
        for module, names in ((numpy.random, of_numpy), (random, of_python), (torch, of_torch)):
            for name in sorted(names):
                if not name.startswith("_") and callable(getattr(module, name, None)):
                    setattr(module, name, announcing(getattr(module, name)))
    for module in users_modules:  # from random import random
        for name, value in list(vars(module).items()):
            if id(value) in _announcing:
                setattr(module, name, _announcing[id(value)])


def _parts(value: Any) -> list[Any]:
    if isinstance(value, dict | list | tuple):
        if len(value) > _ENTRIES:
            return []
        return list(value.values() if isinstance(value, dict) else value)
    if isinstance(value, types.FunctionType):
        cells = []
        for cell in value.__closure__ or ():
            with contextlib.suppress(ValueError):  # an empty one
                cells.append(cell.cell_contents)
        return [*cells, *(value.__defaults__ or ())]
    if isinstance(value, types.MethodType):
        return [value.__self__]
    if isinstance(value, functools.partial):
        return [value.func, value.args, value.keywords]
    if isinstance(value, types.ModuleType | torch.Tensor):
        return []
    attributes = getattr(value, "__dict__", None)
    return list(attributes.values()) if hasattr(attributes, "values") and attributes else []


def _state(generator: Any) -> Any:
    if isinstance(generator, random.Random):
        return generator.getstate()
    if isinstance(generator, torch.Generator):
        return generator.get_state().numpy().tobytes()
    if isinstance(generator, numpy.random.Generator):
        return generator.bit_generator.state
    return generator.get_state(legacy=False)


def _set_state(generator: Any, state: Any) -> None:
    if isinstance(generator, random.Random):
        generator.setstate((state[0], tuple(state[1]), state[2]))
    elif isinstance(generator, torch.Generator):
        generator.set_state(torch.frombuffer(bytearray(state), dtype=torch.uint8))
    elif isinstance(generator, numpy.random.Generator):
        generator.bit_generator.state = state
    else:
        generator.set_state(state)


class Own:
    """The generators that a user's objects have made for themselves."""

    def __init__(self, *roots: Any) -> None:
        kinds = (random.Random, torch.Generator, numpy.random.Generator, numpy.random.RandomState)
        others = (random.SystemRandom,)
        self.generators: list[Any] = []
        everyones = (torch.default_generator, numpy.random.mtrand._rand, vars(random)["_inst"])
        seen = {id(generator): generator for generator in everyones}
        level = list(roots)
        for _ in range(_DEPTH):
            deeper = []
            for value in level:
                if id(value) in seen:
                    continue
                seen[id(value)] = value
                if issubclass(type(value), kinds) and not isinstance(value, others):
                    self.generators.append(value)
                else:
                    deeper += _parts(value)
            level = deeper

    def __bool__(self) -> bool:
        return bool(self.generators)

    def states(self) -> list[Any]:
        return [_state(generator) for generator in self.generators]

    def restore(self, states: list[Any]) -> None:
        for generator, state in zip(self.generators, states, strict=True):
            _set_state(generator, state)

    def position(self) -> str:
        return repr(self.states())

    @contextlib.contextmanager
    def restored(self) -> Iterator[None]:
        states = self.states()
        try:
            yield
        finally:
            self.restore(states)

    def lend(self, stream: int, body: Callable[[], None]) -> None:
        with self.restored():
            self.begin(stream)
            body()

    def begin(self, stream: int) -> None:
        """Seeds each generator, so that its numbers do not depend on who drew before."""
        for number, generator in enumerate(self.generators):
            seed = (stream + (number + 1) * 0x9E3779B97F4A7C15) % 2**64
            if isinstance(generator, random.Random):
                generator.seed(seed)
            elif isinstance(generator, torch.Generator):
                generator.manual_seed(seed)
            elif isinstance(generator, numpy.random.Generator):
                generator.bit_generator.state = type(generator.bit_generator)(seed).state
            else:
                generator.seed([seed & 0xFFFFFFFF, seed >> 32])
