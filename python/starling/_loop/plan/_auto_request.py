"""Translates method="auto" and its overrides into a request that the engine can plan."""

import os
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from starling import _config
from starling._errors import ConfigError
from starling._loop.plan._options import Options

RECIPE = "methods/slow_link"
EARLIER_RECIPE = "methods/low_bandwidth"  # that of version 0.5.0
RECIPES = RECIPE, EARLIER_RECIPE
INTERVAL = "mixing.every_steps"
CHOICES = "choice"  # their key in a history, beside the changes of members
RECIPE_KEY = "recipe"  # in `set`, and in a choice that was not made for EARLIER_RECIPE
EXACT_AVERAGE_KEY = "exact_average"  # in `set`
ADAPT_KEY = "adapt"  # in `set`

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


class MethodRequest(NamedTuple):
    """A script's method, with "auto" replaced by its recipe."""

    method: _config.Config
    overrides: _config.Overrides | None
    is_auto: bool = False
    sets_interval: bool = False
    recorded_choices: object = None  # of a history that is replayed
    follows_run: bool = False  # A checkpoint or the other sites may change the recipe.
    keeps_average_exact: bool = False
    adapts: bool = True

    @property
    def compresses_average(self) -> bool:
        return self.is_auto and self.method == RECIPE and not self.keeps_average_exact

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


def _recipe_of_history(choices: object) -> object:
    first = choices[0] if isinstance(choices, list | tuple) and choices else None
    return first.get(RECIPE_KEY, EARLIER_RECIPE) if isinstance(first, Mapping) else None


def _pop_flag(overrides: dict[str, object], key: str, default: bool) -> bool:
    value = overrides.pop(key, default)
    if not isinstance(value, bool):
        raise ConfigError(f'"{key}" in set= is True or False, not {value!r}')
    return value


def resolve(options: Options) -> MethodRequest:
    # A config file of that name stays what it was in releases.
    if options.method != "auto" or os.path.isfile("auto"):
        return MethodRequest(options.method, options.overrides)
    if not isinstance(options.overrides, Mapping):
        return MethodRequest(RECIPE, options.overrides, is_auto=True, follows_run=True)
    overrides = dict(options.overrides)
    recipe = overrides.pop(RECIPE_KEY, None)
    is_exact = _pop_flag(overrides, EXACT_AVERAGE_KEY, False)
    adapts = _pop_flag(overrides, ADAPT_KEY, True)
    choices = None
    history = overrides.get("faults")
    if isinstance(history, Mapping):
        choices = history.get(CHOICES)
        overrides["faults"] = {key: value for key, value in history.items() if key != CHOICES}
    if recipe is None:
        recipe = _recipe_of_history(choices)
    paths = _paths(overrides)
    follows_run = recipe is None
    if recipe is None:
        recipe = EARLIER_RECIPE if paths & _NEED_EARLIER_RECIPE else RECIPE
    if not isinstance(recipe, str) or recipe not in RECIPES:
        raise ConfigError(
            f'the recipe of method="auto" is "{RECIPE}" or "{EARLIER_RECIPE}", not {recipe!r}'
        )
    sets_interval = INTERVAL in paths
    return MethodRequest(
        recipe, overrides, True, sets_interval, choices, follows_run, is_exact, adapts
    )
