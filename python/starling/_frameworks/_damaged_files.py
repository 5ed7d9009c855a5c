"""Finds a checkpoint's files that a full disk or a kill has cut short, without loading them."""

import itertools
import json
import pathlib
import zipfile

_TORCH_SUFFIXES = (".bin", ".ckpt", ".pt", ".pth")


def _check_torch_file(file: pathlib.Path) -> None:
    with file.open("rb") as stream:
        start = stream.read(4)
    # Anything else may be a plain pickle, or a script's own format.
    if b"PK\x03\x04".startswith(start) or (file.suffix != ".bin" and start[0] != 0x80):
        zipfile.ZipFile(file).close()


def _check_safetensors(file: pathlib.Path) -> None:
    import safetensors  # Whatever has written the file brings it.

    try:
        safetensors.safe_open(file, "pt")
    except safetensors.SafetensorError as error:
        raise ValueError(error) from error


def why_unreadable(file: pathlib.Path) -> str | None:
    """Returns None if the file seems whole, or is of an unknown kind."""
    try:
        if file.suffix == ".json":
            json.loads(file.read_text("utf-8"))
        elif file.suffix == ".safetensors":
            _check_safetensors(file)
        elif file.suffix in _TORCH_SUFFIXES:
            _check_torch_file(file)
    except (OSError, ValueError, zipfile.BadZipFile) as error:
        return f"{file} cannot be read ({error})"
    return None


def set_aside(path: pathlib.Path) -> pathlib.Path:
    """Gives a checkpoint a name under which no framework loads, overwrites or deletes it."""
    names = (f"unreadable-{path.name}.{number}" for number in itertools.count(1))
    target = next(one for one in map(path.with_name, names) if not one.exists())
    return path.rename(target)
