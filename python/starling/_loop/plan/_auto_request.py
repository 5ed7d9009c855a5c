"""Translates method="auto" and its overrides into a request that the engine can plan."""

import os
from collections.abc import Mapping
from typing import NamedTuple

from starling import _config
from starling._loop.plan._options import Options

RECIPE = "methods/low_bandwidth"
INTERVAL = "mixing.every_steps"
CHOICES = "choice"  # their key in a history, beside the changes of members


class MethodRequest(NamedTuple):
    """A script's method, with "auto" replaced by its recipe."""

    method: _config.Config
    overrides: _config.Overrides | None
    is_auto: bool = False
    sets_interval: bool = False
    recorded_choices: object = None  # of a history that is replayed


def resolve(options: Options) -> MethodRequest:
    # A config file of that name stays what it was in releases.
    if options.method != "auto" or os.path.isfile("auto"):
        return MethodRequest(options.method, options.overrides)
    if not isinstance(options.overrides, Mapping):
        return MethodRequest(RECIPE, options.overrides, is_auto=True)
    overrides = dict(options.overrides)
    choices = None
    history = overrides.get("faults")
    if isinstance(history, Mapping):
        choices = history.get(CHOICES)
        overrides["faults"] = {key: value for key, value in history.items() if key != CHOICES}
    mixing = overrides.get("mixing")
    sets_interval = INTERVAL in overrides or (
        isinstance(mixing, Mapping) and "every_steps" in mixing
    )
    return MethodRequest(RECIPE, overrides, True, sets_interval, choices)
