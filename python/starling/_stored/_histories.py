"""Reads the histories and regimes of earlier rules, of methods/slow_link and of quantization."""

from collections.abc import Mapping
from typing import Any

from starling._base import _warnings

_KEY = "revision"
_REVISION = 3
UNNAMED_COMPRESSOR = "hadamard"  # that of a quantized regime which names none


def with_compressor(width: list[Any]) -> list[Any]:
    """Completes the bits and the buckets' size of a regime in a checkpoint, if it has those."""
    return [*width, UNNAMED_COMPRESSOR] if len(width) == 2 and width[0] else width


def marked(history: Mapping[str, object]) -> dict[str, object]:
    return {**history, _KEY: _REVISION}


def _has_local_steps(history: Mapping[str, object]) -> bool:
    choices = history.get("choice")
    if not isinstance(choices, list):
        return "change" in history
    recipes = {str(one.get("recipe")) for one in choices if isinstance(one, Mapping)}
    return not (recipes and all(recipe.endswith("allreduce") for recipe in recipes))


def unmarked(history: Mapping[str, object]) -> dict[str, object]:
    """Undoes `marked`, and warns of a history that an earlier rule has made."""
    if _has_local_steps(history) and history.get(_KEY) != _REVISION:
        _warnings.warn(
            "the rule of methods/slow_link has changed since this history was recorded. The replay "
            "follows its members and its timetable, but does not repeat its bits"
        )
    return {key: value for key, value in history.items() if key != _KEY}
