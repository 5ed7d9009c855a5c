"""Times Starling's features at a usual size and at ten times that, each beside a plain baseline.

    PYTHON -m tests.peers.breadth.benchmark [GROUP...]

A cell has Starling's cost and the baseline's, in processor seconds and in MiB at the peak. A row of
the command line counts the whole process with its start, and so does its baseline. The others count
one process of the job with all of its threads, and the memory that the feature adds.

The gap is the ratio of the times at the larger size, after 0.2 s are taken off Starling's for its
start. The worst row comes first, and the benchmark fails if a gap is above 3. Each cell is a single
measurement. All traffic goes over loopback.
"""

import argparse
import importlib
import os
import sys
import tempfile
from pathlib import Path

from tests.peers.breadth.table import MOST_GAP, Result, markdown

_GROUPS = "readers", "runs", "stored", "clusters", "wrapper", "frameworks", "sites"
_ENVIRONMENT = {"OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo"}


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("groups", nargs="*", metavar="GROUP", help=f"of {', '.join(_GROUPS)}; default: all")
    add("--scale", type=float, default=1, help="multiplies all sizes")
    add("--program", type=os.path.abspath, default=Path(sys.executable).with_name("starling"))
    add("--program_with_parts", type=os.path.abspath, help="if --program lacks torch and sim")
    arguments = parser.parse_args()
    if unknown := set(arguments.groups) - set(_GROUPS):
        parser.error(f"there is no group {', '.join(sorted(unknown))}")
    return arguments


def main() -> int:
    arguments = _parse_arguments()
    os.environ.update(_ENVIRONMENT)  # before NumPy and torch start their threads
    # The forked jobs inherit these imports, so that no row pays for them by accident.
    importlib.import_module("torch._dynamo")
    importlib.import_module("starling._loop._data_parallel")
    from tests.peers.breadth.measuring import Programs, RowFailed

    programs = Programs(arguments.program, arguments.program_with_parts or arguments.program)
    groups = [
        importlib.import_module(f"tests.peers.breadth.{name}")
        for name in arguments.groups or _GROUPS
    ]
    results = []
    has_failed = False
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        for row in (row for group in groups for row in group.rows(programs)):
            size = round(arguments.scale * row.usual_size)
            try:
                results.append(Result(row, size, [row.measure(size), row.measure(10 * size)]))
            except RowFailed as error:
                has_failed = True
                print(f"{row.feature} has failed: {error}", file=sys.stderr)
    print(markdown(results))
    return int(has_failed or any(result.gap > MOST_GAP for result in results))


if __name__ == "__main__":
    sys.exit(main())
