"""The settings that untuned.py compares."""

import json
import math

from tests.peers.payoff.training import Method

_EVERY = "mixing.every_steps"
_DELAY = "algorithm.config.delay"


def _outer_step(momentum: float) -> dict[str, float]:
    return {"algorithm.config.outer_lr": 1, "algorithm.config.outer_momentum": momentum}


def _named_methods(workers: int, interval: int) -> dict[str, Method]:
    """Returns the settings for a link that affords a float32 exchange every `interval` steps."""
    every = {_EVERY: interval}
    less_momentum = every | _outer_step(0.5)
    # The rule spends the same bytes on two-bit messages, which it sends more often.
    rule_interval = max(4, math.ceil(interval * workers / 32))
    rule = {_EVERY: rule_interval, "mixing.compressor.name": "bins"}
    rule |= _outer_step(1 - workers**-0.25)
    overlap = {_DELAY: rule_interval // 2, "algorithm.config.blend": 0.5}
    return {
        "auto": ("auto", {}),
        "low_bandwidth": ("methods/low_bandwidth", {}),
        "diloco": ("methods/diloco", every),
        "readme": ("methods/diloco", less_momentum),
        "local_sgd": ("methods/local_sgd", every),
        "sparseloco": ("methods/sparseloco", every),
        "streaming": ("methods/streaming_diloco", {_EVERY: interval // 4}),
        "eager": ("methods/eager_diloco", every),
        "delayed": ("methods/diloco", less_momentum | {_DELAY: interval // 2}),
        "gossip": ("methods/gossip", {}),
        "qsgd": ("methods/qsgd", {}),
        "rule": ("methods/diloco", rule),
        "rule_overlap": ("methods/diloco", rule | overlap),
    }


NAMES = list(_named_methods(workers=2, interval=16))


def resolve(name: str, workers: int, interval: int) -> tuple[Method, float]:
    """Takes one of NAMES, a recipe or a file, and then any number of ",path=value".

    Returns the method, and the factor for the script's learning rate that the path `lr` gives.
    """
    base, *assignments = name.split(",")
    recipe, overrides = _named_methods(workers, interval).get(base, (base, {_EVERY: interval}))
    for assignment in assignments:
        path, value = assignment.split("=")
        overrides[path] = json.loads(value)
    lr_factor = overrides.pop("lr", 1)
    return (recipe, overrides), lr_factor
