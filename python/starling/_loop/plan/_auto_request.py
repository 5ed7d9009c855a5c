"""Translates method="auto" and its overrides into a request that the engine can plan."""

import os
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple, cast

from starling import _config
from starling._errors import ConfigError
from starling._loop.plan import _stages
from starling._loop.plan._options import Options
from starling._loop.plan._stages import Stage

RECIPE = "methods/slow_link"
FIRST_REVISION = "methods/slow_link_v1"  # what version 0.6.0 means by RECIPE
EARLIER_RECIPE = "methods/low_bandwidth"  # that of version 0.5.0
REVISIONS = RECIPE, FIRST_REVISION
RECIPES = *REVISIONS, EARLIER_RECIPE
INTERVAL = "mixing.every_steps"
CHOICES = "choice"  # their key in a history, beside the changes of members
REVISION_KEY = "revision"  # in a history of RECIPE, unless that was made for FIRST_REVISION
RECIPE_KEY = "recipe"  # in `set`, and in a choice that was not made for EARLIER_RECIPE
EXACT_AVERAGE_KEY = "exact_average"  # in `set`
ADAPT_KEY = "adapt"  # in `set`
BUCKET_MB = "train.bucket_mb"

# Overrides that mean something under all-reduce too. Any other one asks for the recipe.
_OF_ANY_STAGE = {BUCKET_MB, "mixing.timeout_seconds", "seed", "workers_per_node"}

# Overrides that tune the rule of EARLIER_RECIPE, or that fragments cannot follow.
_NEED_EARLIER_RECIPE = {
    "algorithm",
    "algorithm.name",
    "algorithm.config",
    "algorithm.config.nesterov",
    "algorithm.config.outer_lr",
    "algorithm.config.outer_momentum",
    "algorithm.config.own_share",
    "algorithm.config.progress_scale",
    "train.sync_seconds",
}


class Policies(NamedTuple):
    """What a training does beyond its method's rule. method="auto" turns all of it on."""

    chooses_timetable: bool = False
    places_outer_state: bool = False  # on the GPU or on the host
    evaluates_outer_model: bool = False  # in place of the average, in the middle of a run
    compresses_average: bool = False
    screens_average: bool = False  # It leaves out a worker whose weights are not finite.
    fails_on_divergence: bool = False


def _policies_of_auto(compresses_average: bool = True) -> Policies:
    return Policies(
        chooses_timetable=True,
        places_outer_state=True,
        evaluates_outer_model=True,
        compresses_average=compresses_average,
        screens_average=True,
        fails_on_divergence=True,
    )


class MethodRequest(NamedTuple):
    """A script's method, with "auto" replaced by its recipe."""

    method: _config.Config
    overrides: _config.Overrides | None
    policies: Policies = Policies()
    sets_interval: bool = False
    recorded_choices: object = None  # of a history that is replayed
    adoptable: tuple[str, ...] = ()  # the recipes that a checkpoint or other sites may impose
    adapts: bool = True
    may_begin_exact: bool = False  # Neither `set` nor its history asks for the recipe.
    recorded_stages: list[Stage] | None = None

    @property
    def bucket_mb(self) -> float | None:
        value = _flattened(self.overrides).get(BUCKET_MB)
        return None if value is None else float(value)

    @property
    def compresses_average(self) -> bool:
        return self.policies.compresses_average and self.method in REVISIONS

    @property
    def leaves_memory_to_recipe(self) -> bool:
        return self.method in RECIPES and "mixing.memory" not in _paths(self.overrides)

    def with_recipe(self, recipe: str) -> "MethodRequest":
        return MethodRequest(recipe, *self[1:])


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


def _recipe_of_history(choices: object) -> object:
    first = choices[0] if isinstance(choices, list | tuple) and choices else None
    return first.get(RECIPE_KEY, EARLIER_RECIPE) if isinstance(first, Mapping) else None


def _pop_flag(overrides: dict[str, object], key: str, default: bool) -> bool:
    value = overrides.pop(key, default)
    if not isinstance(value, bool):
        raise ConfigError(f'"{key}" in set= is True or False, not {value!r}')
    return value


def _revision_of(history: object) -> str:
    is_unmarked = isinstance(history, Mapping) and history and REVISION_KEY not in history
    return FIRST_REVISION if is_unmarked else RECIPE


def _pop_history(overrides: dict[str, object], own_keys: set[str]) -> Mapping[str, object]:
    """Returns the history that is replayed, of which `overrides` keeps the engine's part."""
    history = overrides.get("faults")
    if not isinstance(history, Mapping):
        return {}
    overrides["faults"] = {key: value for key, value in history.items() if key not in own_keys}
    return history


def _check_recipe(recipe: object, method: str, allowed: tuple[str, ...]) -> str:
    if isinstance(recipe, str) and recipe in allowed:
        return recipe
    names = " or ".join(f'"{name}"' for name in allowed)
    raise ConfigError(f'the recipe of method="{method}" is {names}, not {recipe!r}')


def _resolve_named(given: _config.Overrides | None) -> MethodRequest:
    """A script that names RECIPE may continue or replay a run of an earlier revision."""
    if not isinstance(given, Mapping):
        return MethodRequest(RECIPE, given, adoptable=REVISIONS)
    overrides = dict(given)
    history = _pop_history(overrides, {REVISION_KEY})
    recipe = _check_recipe(overrides.pop(RECIPE_KEY, RECIPE), RECIPE, REVISIONS)
    if recipe != RECIPE:
        return MethodRequest(recipe, overrides)
    return MethodRequest(_revision_of(history), overrides, adoptable=REVISIONS)


def _resolve_auto(given: _config.Overrides | None) -> MethodRequest:
    if not isinstance(given, Mapping):
        return MethodRequest(
            RECIPE, given, _policies_of_auto(), adoptable=RECIPES, may_begin_exact=not given
        )
    overrides = dict(given)
    recipe = overrides.pop(RECIPE_KEY, None)
    is_exact = _pop_flag(overrides, EXACT_AVERAGE_KEY, False)
    adapts = _pop_flag(overrides, ADAPT_KEY, True)
    history = _pop_history(overrides, {CHOICES, REVISION_KEY})
    choices = history.get(CHOICES)
    stages = None
    if _stages.has_stages(choices):
        stages = _stages.stages_in(cast(list[object], choices))
        choices = _stages.choices_of_recipe(cast(list[object], choices))
    names_recipe = recipe is not None or not _flattened(overrides).keys() <= _OF_ANY_STAGE
    may_begin_exact = stages is not None or not (names_recipe or choices)
    if stages is not None and names_recipe:
        raise ConfigError(
            "this history begins with all-reduce, so set= can name neither a recipe nor its fields"
        )
    if recipe is None:
        recipe = _recipe_of_history(choices)
    paths = _paths(overrides)
    adoptable: tuple[str, ...] = REVISIONS if recipe == RECIPE else ()
    if recipe is None:
        adoptable = RECIPES
        recipe = EARLIER_RECIPE if paths & _NEED_EARLIER_RECIPE else RECIPE
    name = _check_recipe(recipe, "auto", RECIPES)
    if name == RECIPE:
        name = _revision_of(history)
    sets_interval = INTERVAL in paths
    policies = _policies_of_auto(compresses_average=not is_exact)
    return MethodRequest(
        name,
        overrides,
        policies,
        sets_interval,
        choices,
        adoptable,
        adapts,
        may_begin_exact,
        stages,
    )


def resolve(options: Options) -> MethodRequest:
    method = options.method
    if options.is_exact_stage:
        given = _flattened(options.overrides)
        return MethodRequest(_stages.ALL_REDUCE, {k: given[k] for k in given if k in _OF_ANY_STAGE})
    # A config file of such a name stays what it was in releases.
    if method not in ("auto", RECIPE) or os.path.isfile(str(method)):
        return MethodRequest(method, options.overrides)
    return (_resolve_auto if method == "auto" else _resolve_named)(options.overrides)
