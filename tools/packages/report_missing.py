"""Runs `bazel test` for ./bazelw, and says last which packages the tests lacked.

    python3 report_missing.py BAZEL ARGUMENT...

The Python must be the one that runs the tests.
"""

from __future__ import annotations

import os
import shlex
import signal
import sys
from pathlib import Path

import needs

sys.path.append(str(Path(__file__).resolve().parents[2]))

from tools.checks import bazel_inputs  # noqa: E402

_STOPS = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM}
# Python ignores these, which a program that it starts would inherit.
_IGNORED = [signal.SIGPIPE, signal.SIGXFSZ]
_SI_USER = 0
# What the chosen tests need.
_LIST = Path(os.environ.get("STARLING_TEST_PACKAGES", needs.LIST))


def find_missing(locked_prefix: str | None) -> list[needs.Package]:
    # Tests get this PATH, and not the user's.
    path = f"{locked_prefix}/share/programs" if locked_prefix else "/usr/local/bin"
    return [
        package
        for package in needs.listed(_LIST).values()
        if not package.is_there(path + ":/usr/bin:/bin")
        and not (locked_prefix and package.name == "clang-14")  # which has a compiler of its own
    ]


def remedies(missing: list[needs.Package], locked: bool) -> list[str]:
    sudo = "" if os.geteuid() == 0 else "sudo "
    if not locked:
        allow = "STARLING_NO_INSTALL=0 " if os.environ.get("STARLING_NO_INSTALL") == "1" else ""
        installer = needs.LIST.with_name("install-packages")
        return [(sudo or allow) + shlex.join([str(installer), str(_LIST)])]
    modules = [each.name.removeprefix("python3-") for each in missing if each.kind == "module"]
    programs = [each.name for each in missing if each.kind == "program"]
    commands = []
    if modules:
        commands.append(shlex.join([sys.executable, "-m", "pip", "install", *modules]))
    if programs:
        commands.append(
            f"{sudo}apt-get install {' '.join(programs)}  # Debian's names; servers start at once"
        )
    return commands


def run(command: list[str]) -> int:
    """Returns the command's status as a shell would. It gets the signals that are meant for it."""
    watched = _STOPS | {signal.SIGCHLD}
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, watched)
    child = os.posix_spawnp(command[0], command, os.environ, setsigmask=mask, setsigdef=_IGNORED)
    while True:
        received = signal.sigwaitinfo(watched)
        # The terminal sends Ctrl-C to Bazel too, and the third that Bazel gets kills its server.
        if received.si_signo in _STOPS and received.si_code == _SI_USER:
            os.kill(child, received.si_signo)
        ended, status = os.waitpid(child, os.WNOHANG)
        if ended:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


def main(command: list[str]) -> None:
    locked_prefix = os.environ.get("STARLING_PREFIX")
    missing = find_missing(locked_prefix)
    names = " ".join(package.name for package in missing)
    os.environ["STARLING_MISSING_PACKAGES"] = names or "none"
    os.environ.update(bazel_inputs.variables(command, _LIST))
    if not missing:
        for number in _IGNORED:
            signal.signal(number, signal.SIG_DFL)
        os.execvp(command[0], command)
    code = run(command)
    print(
        "bazelw: tests that need a missing package are skipped, which Bazel shows as PASSED.",
        f"bazelw: missing: {names}",
        "bazelw: to install:",
        *("  " + line for line in remedies(missing, bool(locked_prefix))),
        sep="\n",
        file=sys.stderr,
    )
    sys.exit(code)


if __name__ == "__main__":
    main(sys.argv[1:])
