"""Deletes the least recently used files of a cache until the rest has at most a given size.

    python3 -m tools.checks.prune_cache FOLDER --gigabytes=SIZE

Bazel runs an action again if a file of its result is missing, so any file may go.
"""

import argparse
import os
from pathlib import Path


def prune(folder: Path, most_bytes: float) -> int:
    """Returns the number of bytes that remain."""
    paths = [Path(parent, name) for parent, _, names in os.walk(folder) for name in names]
    files = {path: path.lstat() for path in paths}
    size = sum(status.st_size for status in files.values())
    # Also under relatime, the first read of a restored file renews its access time.
    for path in sorted(files, key=lambda path: max(files[path].st_atime, files[path].st_mtime)):
        if size <= most_bytes:
            break
        path.unlink()
        size -= files[path].st_size
    return size


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--gigabytes", type=float, required=True)
    options = parser.parse_args()
    print(f"{options.folder} has {prune(options.folder, options.gigabytes * 1e9) / 1e9:.2f} GB")
