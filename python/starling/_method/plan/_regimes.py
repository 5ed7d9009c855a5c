"""The regimes through which method="auto" passes in one job, and their stored forms."""

import enum
import json
import math
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from starling._base._errors import ConfigError
from starling._base.gpu import _blockwise
from starling._base.gpu._kernels import COMPRESSOR
from starling._stored import _histories

ALL_REDUCE = "methods/allreduce"
QUANTIZED = "methods/quantized_allreduce"
BITS = "mixing.compressor.config.bits"  # of that recipe
WIDTHS = 8, 4, 3, 2, 1


class Method(enum.Enum):
    """How the processes train in a regime."""

    EXACT = "exact"
    BFLOAT16 = "bfloat16"  # all-reduce in that type
    NODES = "nodes"  # the recipe between nodes, and exact all-reduce inside each
    PROCESSES = "processes"  # the recipe with a worker for each process, from a checkpoint of that
    QUANTIZED = "quantized"  # all-reduce in some bits between nodes

    @property
    def is_all_reduce(self) -> bool:
        return self in (Method.EXACT, Method.BFLOAT16, Method.QUANTIZED)


class Regime(NamedTuple):
    """A method that holds from `at_step` on."""

    at_step: int
    method: Method
    offloads: bool = False  # The outer state did not fit the GPUs.
    bits: int = 0  # These three are of QUANTIZED.
    bucket_mb: float = 0  # unless the buckets are those of exact all-reduce
    compressor: str = COMPRESSOR

    def as_choice(self) -> dict[str, object]:
        """Returns the entry of a history for a regime of all-reduce."""
        choice = {"at_step": self.at_step, "every_steps": 1, "delay": 0, "trained_steps": []}
        if self.method is Method.QUANTIZED:
            width = {"compressor": self.compressor, "bits": self.bits, "bucket_mb": self.bucket_mb}
            return {**choice, "recipe": QUANTIZED, **width}
        precision = {"precision": "BF16"} if self.method is Method.BFLOAT16 else {}
        return {**choice, "recipe": ALL_REDUCE, **precision}

    def with_choices(self, of_recipe: list[dict[str, object]]) -> list[dict[str, object]]:
        """Returns the entries for the regime NODES, whose recipe counts its choices from step 0."""
        marks = {"group": "node", "offload": True} if self.offloads else {"group": "node"}
        first, *others = ({**choice, **marks} for choice in of_recipe)
        return [{**first, "at_step": self.at_step}, *others]


def _is_of_all_reduce(choice: object) -> bool:
    return isinstance(choice, Mapping) and choice.get("recipe") in (ALL_REDUCE, QUANTIZED)


def has_regimes(choices: object) -> bool:
    if not (isinstance(choices, list | tuple) and choices and isinstance(choices[0], Mapping)):
        return False
    return _is_of_all_reduce(choices[0]) or "group" in choices[0]


def choices_of_recipe(choices: Sequence[Any]) -> list[Any] | None:
    """Undoes `Regime.with_choices`."""
    found = [choice for choice in choices if not _is_of_all_reduce(choice)]
    if found and isinstance(found[0], Mapping):
        found[0] = {**found[0], "at_step": 0}
    return found or None


def _is_sound(regime: Regime) -> bool:
    if regime.method is not Method.QUANTIZED:
        return True
    has_size = type(regime.bucket_mb) in (int, float) and 0 <= regime.bucket_mb < math.inf
    is_known = regime.compressor in _blockwise.NAMES
    return has_size and is_known and type(regime.bits) is int and regime.bits in WIDTHS


def _all_reduce_regime(choice: Mapping[str, Any]) -> Regime:
    step = choice["at_step"]
    if choice["recipe"] == QUANTIZED:
        width = choice.get("bits", 0), choice.get("bucket_mb", 0)
        compressor = choice.get("compressor", _histories.UNNAMED_COMPRESSOR)
        return Regime(step, Method.QUANTIZED, False, *width, compressor)
    return Regime(step, Method.BFLOAT16 if "precision" in choice else Method.EXACT)


def regimes_in(choices: Sequence[Any]) -> list[Regime]:
    regimes: list[Regime] = []
    for choice in choices:
        step = choice.get("at_step") if isinstance(choice, Mapping) else None
        if type(step) is not int or step < (regimes[-1].at_step + 1 if regimes else 0):
            raise ConfigError(f'the choices of method="auto" are damaged: {choice}')
        is_in_recipe = bool(regimes) and regimes[-1].method is Method.NODES
        if not _is_of_all_reduce(choice):
            if not is_in_recipe:
                regimes.append(Regime(step, Method.NODES, choice.get("offload") is True))
            continue
        regimes.append(_all_reduce_regime(choice))
        if is_in_recipe or choice.get("precision", "BF16") != "BF16" or not _is_sound(regimes[-1]):
            raise ConfigError(f'the choices of method="auto" are damaged: {choice}')
    return regimes


def to_text(regimes: Sequence[Regime]) -> str:
    """Returns the form that a checkpoint holds: a list whose first entry has the regimes."""
    return json.dumps([[[step, method.value, *rest] for step, method, *rest in regimes]])


def from_text(text: str) -> list[Regime]:
    try:
        first, *others = json.loads(text)[0]
        regimes = [
            Regime(int(step), Method(name), bool(offloads), *_histories.with_compressor(width))
            for step, name, offloads, *width in (first, *others)
        ]
    except (TypeError, ValueError, LookupError, OverflowError) as error:
        raise ConfigError(f'the state of method="auto" is damaged: {error}') from error
    if not all(map(_is_sound, regimes)):
        raise ConfigError(f'the state of method="auto" is damaged: {text}')
    return regimes
