"""The environment variables by which ./bazelw tells Bazel what tests read besides their runfiles.

Bazel reuses a test's result only while the variables that the test inherits keep their values.
"""

from __future__ import annotations

import os
import subprocess
import uuid
from pathlib import Path

from tools.checks import digests, result_cache


def variables(bazel_arguments: list[str], test_packages: Path) -> dict[str, str]:
    """Returns the variables for a command whose tests need the packages in `test_packages`."""
    found = {
        "STARLING_PACKAGES_DIGEST": digests.of_packages(_package_lists(test_packages)),
        "STARLING_SOURCE_DIGEST": _source_digest(),
    }
    data = os.environ.get("STARLING_DATA", "")
    # Only on request, because a researcher's folder may hold millions of files.
    if "--config=ci" in bazel_arguments and os.path.isdir(data):
        found["STARLING_DATA"] = str(link_by_digest(Path(data)))
    return found


def _package_lists(test_packages: Path) -> list[Path]:
    if test_packages.stem.endswith(("-quick", "-gate")):
        # Installing the other tests' packages must not repeat these tests.
        return [digests.ROOT / "third_party/debian-packages.txt", test_packages]
    lists = digests.ROOT.glob("third_party/debian-packages*.txt")
    return [file for file in lists if not file.stem.endswith("-lint")]


def _source_digest() -> str:
    try:
        return digests.of_sources(digests.ROOT)
    except (OSError, subprocess.CalledProcessError):
        return uuid.uuid4().hex  # Without Git, the tests of the whole tree always run.


def link_by_digest(data: Path) -> Path:
    """Returns a link to the folder whose path is the same for every copy of these data."""
    link = result_cache.folder() / "data" / digests.of_data(data)
    link.parent.mkdir(parents=True, exist_ok=True)
    # The copy to which an existing link points may have changed, or be gone.
    replacement = link.with_suffix(f".{os.getpid()}")
    replacement.symlink_to(data.resolve())
    replacement.replace(link)
    return link
