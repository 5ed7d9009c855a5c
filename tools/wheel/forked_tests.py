"""Runs files of tests as forks of one interpreter, which has imported torch.

The imports take longer than many of the files.
"""

import argparse
import atexit
import gc
import importlib
import os
import runpy
import sys
import tempfile
import traceback
import unittest
from pathlib import Path
from typing import IO, NoReturn

_PRELOADED = """
    torch torch._dynamo torch.distributed.fsdp torch.distributed.tensor
    starling._loop._data_parallel starling._loop._optimizer
""".split()


def _preload(referee: str | None) -> None:
    gc.disable()
    if referee:
        sys.path.append(referee)
        importlib.import_module("referee")
    for name in _PRELOADED:
        importlib.import_module(name)
    gc.freeze()
    gc.enable()


def _exit(passed: bool) -> NoReturn:
    """Ends without taking torch's modules apart, which is slow and reports frozen ones as leaks."""
    atexit._run_exitfuncs()
    sys.stdout.flush()
    os._exit(0 if passed else 1)


def _hide_cases(test: Path, without: list[str]) -> None:
    """Keeps unittest.main from finding the cases of this file that are in `without`."""
    loader = unittest.defaultTestLoader
    all_names = loader.getTestCaseNames

    def kept_names(case: type[unittest.TestCase]) -> list[str]:
        return [name for name in all_names(case) if f"{test.name}:{name}" not in without]

    loader.getTestCaseNames = kept_names  # type: ignore[method-assign, assignment]


def _start(test: Path, without: list[str], log: IO[bytes]) -> int:
    """Returns the id of a process that runs the file as `python FILE --verbose` does."""
    if process := os.fork():
        return process
    for stream in sys.stdout, sys.stderr:
        os.dup2(log.fileno(), stream.fileno())
    sys.argv, sys.path[0] = [str(test), "--verbose"], str(test.parent)
    _hide_cases(test, without)
    passed = False
    try:
        runpy.run_path(str(test), run_name="__main__")
        passed = True
    except SystemExit as ended:
        passed = not ended.code
    except BaseException:
        traceback.print_exc()
    _exit(passed)


def _run_all(tests: list[Path], without: list[str], jobs: int) -> bool:
    """Runs `jobs` files at a time, and prints what each has said when it ends."""
    waiting, passed = list(tests), True
    running: dict[int, tuple[Path, IO[bytes]]] = {}  # by process id
    while waiting or running:
        while waiting and len(running) < jobs:
            test = waiting.pop(0)
            log: IO[bytes] = tempfile.TemporaryFile()
            running[_start(test, without, log)] = test, log
        process, status = os.wait()
        test, log = running.pop(process)
        with log:
            log.seek(0)
            print(f"== {test.name}\n{log.read().decode(errors='replace')}", end="", flush=True)
        passed = passed and status == 0
    return passed


def main() -> NoReturn:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--referee", metavar="FOLDER", help="loads the GPU emulator before torch")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--without", action="append", default=[], metavar="FILE:CASE")
    parser.add_argument("tests", nargs="+", type=Path)
    options = parser.parse_args()
    _preload(options.referee)
    _exit(_run_all(options.tests, options.without, options.jobs))


if __name__ == "__main__":
    main()
