"""Starts the program `starling`: the installed command, and `python -m starling`.

In a wheel the program is a library that this Python loads and calls. So it needs no libpython, and
Python models run with this environment's packages.
"""

import ctypes
import os
import signal
import sys
from typing import NoReturn

from starling._base import _installation
from starling._base._errors import Error
from starling._cli import _examples, _optional_parts

# What core/python/interpreter.cc sets in an interpreter of its own.
_SETTINGS = {"PYTHONHASHSEED": "0", "PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1"}


def _run_installed(arguments: list[str]) -> NoReturn:
    script = _installation.script()
    if any(os.environ.get(name) != value for name, value in _SETTINGS.items()):
        os.execve(sys.executable, [sys.executable, script, *arguments], os.environ | _SETTINGS)
    os.environ.update(STARLING_INSTALLED="1", STARLING_LAUNCHER=script)
    os.environ["STARLING_PYTHON"] = sys.executable  # It has pip's sentencepiece, if any does.
    # Neither the script's folder nor the current one is searched for modules, as in a checkout.
    if (
        sys.path
        and sys.path[0] in [os.path.dirname(script), os.getcwd()]
        and not getattr(sys.flags, "safe_path", 0)
    ):
        del sys.path[0]
    program = _installation.load_program()
    _optional_parts.register_loader(program)
    # The program hides these from its children, but cannot reach the copy in os.environ.
    for name in ("STARLING_EVENTS_FD", "OMPI_STARLING_EVENTS_FD"):
        if name in os.environ:
            os.putenv(name, os.environ.pop(name))
    c_arguments = [os.fsencode(word) for word in [script, *arguments]]
    sys.argv = [""]  # The user's files must not take our flags for their own.
    argv = (ctypes.c_char_p * (len(c_arguments) + 1))(*c_arguments, None)
    code = program.main(len(c_arguments), argv)
    ctypes.CDLL(None).exit(code)  # The interpreter is never finalized, as in a checkout.
    raise AssertionError("exit has returned")


def main() -> NoReturn:
    arguments = sys.argv[1:]
    if arguments[:1] == ["help"] and arguments[1:2] in (
        ["build"],
        ["doctor"],
        ["examples"],
        ["run"],
    ):
        arguments = [*arguments[1:], "--help"]  # The program knows nothing of their flags.
    subcommand = arguments[0] if arguments else None
    if subcommand == "run":  # The user's program gets Python's own signal handlers.
        from starling._cli import _run

        _run.main(arguments[1:])
    # Undoes what Python sets up for itself.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    if subcommand == "fetch":  # It needs no torch.
        from starling import fetch

        sys.exit(fetch.main(arguments[1:]))
    try:
        if subcommand == "doctor" and {"--gpu", "--gpu=true"} & set(arguments):
            from starling._cli import _gpu_doctor

            sys.exit(_gpu_doctor.main(arguments[1:]))
        if _installation.is_installed() and subcommand == "build":
            sys.exit(_optional_parts.main(arguments[1:]))
        if _installation.is_installed() and subcommand == "examples":
            sys.exit(_examples.main(arguments[1:]))
        if _installation.is_installed():
            _run_installed(arguments)
        command = _installation.command()
        os.execv(command[0], command + arguments)
    except (Error, ImportError, OSError) as error:
        print(f"starling: {error}", file=sys.stderr)
        sys.exit(2)
