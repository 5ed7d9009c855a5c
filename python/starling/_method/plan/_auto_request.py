"""Translates method="auto" and its overrides into a request that the engine can plan."""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple, cast

import torch
import torch.distributed as dist

from starling._base import _config
from starling._base._errors import ConfigError
from starling._comm._worker_mesh import check_distributed
from starling._method.plan import _regimes
from starling._method.plan._options import Options
from starling._method.plan._regimes import Regime
from starling._stored import _histories

RECIPE = "methods/slow_link"
INTERVAL = "mixing.every_steps"
CHOICES = "choice"  # their key in a history, beside the changes of members
EXACT_AVERAGE_KEY = "exact_average"  # in `set`
ADAPT_KEY = "adapt"  # in `set`
BUCKET_MB = "train.bucket_mb"

# Overrides that mean something under all-reduce too. Any other one asks for the recipe.
_OF_ANY_REGIME = {BUCKET_MB, "mixing.timeout_seconds", "seed", "workers_per_node"}
_OF_QUANTIZED_REGIME = _OF_ANY_REGIME - {"workers_per_node"} | {_regimes.BITS}


class MethodRequest(NamedTuple):
    """A script's method, with "auto" replaced by its recipe."""

    method: _config.Config
    overrides: _config.Overrides | None
    # Beyond its recipe, "auto" chooses the timetable and the outer state's place, evaluates the
    # outer model, leaves weights that are not finite out of averages, and fails on divergence.
    is_auto: bool = False
    compresses_average: bool = False
    sets_interval: bool = False
    recorded_choices: object = None  # of a history that is replayed
    adapts: bool = True
    may_begin_exact: bool = False  # Neither `set` nor its history asks for the recipe.
    recorded_regimes: list[Regime] | None = None

    @property
    def bucket_mb(self) -> float | None:
        value = _flattened(self.overrides).get(BUCKET_MB)
        return None if value is None else float(value)


def _nested_paths(overrides: object) -> Iterator[str]:
    if isinstance(overrides, Mapping):
        for path, value in overrides.items():
            yield path
            yield from (f"{path}.{inner}" for inner in _nested_paths(value))


def _paths(overrides: object) -> set[str]:
    """Returns the paths that overrides set, those within dicts included."""
    return set(_nested_paths(overrides))


def _flattened(overrides: object) -> dict[str, Any]:
    """Returns the values that overrides set by their whole paths, also those within dicts."""
    if not isinstance(overrides, Mapping):
        return {}
    found = {}
    for path, value in overrides.items():
        if isinstance(value, Mapping):
            found.update({f"{path}.{inner}": one for inner, one in _flattened(value).items()})
        else:
            found[path] = value
    return found


def _pop_flag(overrides: dict[str, object], key: str, default: bool) -> bool:
    value = overrides.pop(key, default)
    if not isinstance(value, bool):
        raise ConfigError(f'"{key}" in set= is True or False, not {value!r}')
    return value


def _pop_choices(overrides: dict[str, object]) -> object:
    """Returns the choices of a history to replay, of which `overrides` keeps the engine's part."""
    given = overrides.get("faults")
    if not isinstance(given, Mapping):
        return None
    history = _histories.unmarked(given)
    overrides["faults"] = history
    return history.pop(CHOICES, None)


def _resolve_named(given: _config.Overrides | None) -> MethodRequest:
    if isinstance(given, Mapping) and isinstance(history := given.get("faults"), Mapping):
        return MethodRequest(RECIPE, {**given, "faults": _histories.unmarked(history)})
    return MethodRequest(RECIPE, given)


def _resolve_auto(given: _config.Overrides | None) -> MethodRequest:
    if not isinstance(given, Mapping):
        return MethodRequest(
            RECIPE, given, is_auto=True, compresses_average=True, may_begin_exact=not given
        )
    overrides = dict(given)
    is_exact = _pop_flag(overrides, EXACT_AVERAGE_KEY, False)
    adapts = _pop_flag(overrides, ADAPT_KEY, True)
    choices = _pop_choices(overrides)
    regimes = None
    if _regimes.has_regimes(choices):
        regimes = _regimes.regimes_in(cast(list[object], choices))
        choices = _regimes.choices_of_recipe(cast(list[object], choices))
    tunes_recipe = not _flattened(overrides).keys() <= _OF_ANY_REGIME
    if regimes is not None and tunes_recipe:
        raise ConfigError(
            "this history begins with all-reduce, so set= can name no fields of the recipe"
        )
    return MethodRequest(
        RECIPE,
        overrides,
        is_auto=True,
        compresses_average=not is_exact,
        sets_interval=INTERVAL in _paths(overrides),
        recorded_choices=choices,
        adapts=adapts,
        may_begin_exact=regimes is not None or not (tunes_recipe or choices),
        recorded_regimes=regimes,
    )


def resolve(options: Options, workers: int) -> MethodRequest:
    method = options.method
    if not isinstance(options.local_steps, bool):
        raise ConfigError(f"local_steps is True or False, not {options.local_steps!r}")
    if options.local_steps and method != "auto":
        raise ConfigError('local_steps=True belongs to method="auto", and the others are fixed')
    if method != "auto":
        is_recipe = method == RECIPE
        given = options.overrides
        return _resolve_named(given) if is_recipe else MethodRequest(method, given)
    asked = _resolve_auto(options.overrides)
    is_alone = workers == 1 and options.site is None and not begins_as_ddp(options)
    has_history = asked.recorded_choices is not None or asked.recorded_regimes is not None
    if is_alone and asked.may_begin_exact and not has_history:  # The recipe would only add noise.
        return MethodRequest(_regimes.ALL_REDUCE, asked.overrides)
    return asked


def allows_hook(options: Options) -> bool:
    """Returns False if an argument or the job asks for something that only the engine has."""
    check_distributed()
    is_supported = torch.__version__ >= "2.7" and dist.get_backend() != "mpi"
    tunes_engine = options.in_backward or options.lanes is not None or options.workers_may_differ
    return is_supported and options.site is None and not tunes_engine


def is_quantized_recipe(options: Options) -> bool:
    """Returns whether the method is that recipe, with no field that the hook would ignore."""
    is_mapping = isinstance(options.overrides or {}, Mapping)
    is_untuned = is_mapping and _flattened(options.overrides).keys() <= _OF_QUANTIZED_REGIME
    return options.method == _regimes.QUANTIZED and is_untuned


def begins_as_ddp(options: Options) -> bool:
    """Whether this is "auto" or quantized all-reduce in one job, with workers of its own choice."""
    if not allows_hook(options) or options.names_workers or options.process_group is not None:
        return False
    if options.method == "auto":
        return _resolve_auto(options.overrides).may_begin_exact
    return is_quantized_recipe(options)
