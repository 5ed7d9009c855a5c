"""Turns Python values into config text. Only the engine knows the fields, and checks them.

A dict is a block, a list a repeated field and None an absent field. An object with a method
`_as_config()` stands for the dict that it returns. The parser takes enums in quotes, and a string
where a plug-in belongs as its name, so strings need no rule here.
"""

import os
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from starling._base._errors import ConfigError

# A dict with the fields of a config, the name of a recipe, or the path of a config file.
Config = Mapping[str, Any] | str | os.PathLike[str]
# Overrides by path, as for `--set`: {"optimizer.config.lr": 0.1}.
Overrides = Mapping[str, Any]

_FIELD = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_PATH = re.compile(r"[\w.\[\]]+", re.ASCII)
_WORD = re.compile(r"[A-Za-z_][\w./]*", re.ASCII)
# Control characters, and the bytes of a file name that are not UTF-8.
_NEEDS_ESCAPE = re.compile('[\x00-\x1f\x7f"\\\\\ud800-\udfff]')


class Source(NamedTuple):
    """A config as text, or as the name of a file or recipe. Exactly one of the two is set."""

    text: str | None
    file_or_recipe: str | None


def source(config: Config) -> Source:
    """Returns the text of a dict, or the name that the engine looks up as a file or a recipe."""
    if isinstance(config, Mapping):
        return Source(text(config), None)
    if not isinstance(config, str | os.PathLike) or config == "":
        raise ConfigError(f"a config is a dict, a recipe's name or a file's path, not {config!r}")
    return Source(None, os.fspath(config))


def text(config: Mapping[str, Any]) -> str:
    """Returns a dict as config text, with a line for each of its entries."""
    return "".join(field + "\n" for field in _fields(config, ""))


def assignments(overrides: Overrides | None) -> list[str]:
    """Returns "path=value" for each override, in order."""
    if overrides is None:
        return []
    if not isinstance(overrides, Mapping):
        raise ConfigError(f'set is a dict such as {{"train.epochs": 3}}, not {overrides!r}')
    for path in overrides:
        if not isinstance(path, str) or not _PATH.fullmatch(path):
            raise ConfigError(f'{path!r} is not the path of a field, such as "train.epochs"')
    return [f"{path}={value(item, path)}" for path, item in overrides.items()]


def value(item: Any, path: str) -> str:
    """Returns one value as text. `path` names its field in errors."""
    if isinstance(item, type):
        raise ConfigError(f"{path}: expected an object, got the class; write {item.__name__}()")
    # The type is asked, because some mappings answer for any attribute.
    if hasattr(type(item), "_as_config"):
        item = item._as_config()
    elif hasattr(type(item), "tolist"):  # scalars and arrays of NumPy and torch
        item = item.tolist()
    if isinstance(item, bool):
        return "true" if item else "false"
    if isinstance(item, int):
        return str(int(item))
    if isinstance(item, float):
        return repr(float(item))
    if isinstance(item, str | os.PathLike):
        return '"' + _NEEDS_ESCAPE.sub(_escape, os.fsdecode(item)) + '"'
    if isinstance(item, Mapping):
        return " ".join(["{", *_fields(item, path + "."), "}"])
    if is_sequence(item):
        entries = (value(entry, f"{path}[{i}]") for i, entry in enumerate(item))
        return "[" + ", ".join(entries) + "]"
    raise ConfigError(
        f"{path}: expected a number, string, bool, path, list, dict or one of Starling's parts, "
        f"got {'None' if item is None else 'a ' + type(item).__name__}"
    )


def is_sequence(item: object) -> bool:
    """Returns whether `item` stands for a list, as OmegaConf's lists do."""
    return isinstance(item, Sequence) and not isinstance(item, str | bytes | bytearray)


def bare_value(item: object, path: str) -> str:
    """Like `value`, but a word has no quotes. The values of a sweep's axes label its results."""
    return str(item) if isinstance(item, str) and _WORD.fullmatch(item) else value(item, path)


def _fields(block: Mapping[str, Any], prefix: str) -> list[str]:
    for name in block:
        if not isinstance(name, str) or not _FIELD.fullmatch(name):
            hint = "; nest dicts, or pass the path in set=" if "." in str(name) else ""
            raise ConfigError(f"{prefix}{name!r} is not the name of a field{hint}")
    return [
        f"{name}: {value(item, prefix + name)}" for name, item in block.items() if item is not None
    ]


def _escape(match: re.Match[str]) -> str:
    if match[0] in '"\\':
        return "\\" + match[0]
    errors = "surrogateescape" if "\udc80" <= match[0] <= "\udcff" else "surrogatepass"
    return "".join(f"\\{byte:03o}" for byte in match[0].encode(errors=errors))
