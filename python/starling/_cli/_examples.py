"""`starling examples` copies the scripts and configs of the manual out of the installation."""

import argparse
import os
import sys
from pathlib import Path

from starling._base import _installation


def _is_copy(target: Path, content: bytes) -> bool:
    return target.is_file() and target.read_bytes() == content


def _write_new(target: Path, content: bytes) -> None:
    with target.open("xb", buffering=0) as file:
        try:
            while content:
                written = file.write(content)
                content = content[written:]
        except OSError:
            target.unlink()  # The next call would keep half a file as one that the user changed.
            raise


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="starling examples",
        description="Copies the scripts and configs of the manual into a folder. A file that is "
        "there already is never overwritten.",
    )
    parser.add_argument(
        "folder", nargs="?", default="examples", metavar="FOLDER", help="default: examples"
    )
    folder = Path(os.path.expanduser(parser.parse_args(arguments).folder))
    if os.path.lexists(folder) and not folder.is_dir():
        parser.error(f"{folder} is not a folder")
    folder.mkdir(parents=True, exist_ok=True)
    copied = []
    for source in sorted(_installation.EXAMPLES.iterdir()):
        if source.is_dir():  # pip compiles the scripts into __pycache__.
            continue
        target = folder / source.name
        content = source.read_bytes()
        if not os.path.lexists(target):
            _write_new(target, content)
            copied.append(source.name)
        elif not _is_copy(target, content):
            print(f"Kept {target}, which differs; remove it to get the original.", file=sys.stderr)
    print(f"Copied into {folder}:" if copied else f"No file is missing in {folder}.")
    for name in copied:
        print(f"  {name}")
    return 0
