"""Lets a test start a program many times, but load it and import torch only once.

Both take longer than most trainings in tests. CLIENT stands in for the program: it asks broker.py
for a fork of one that is loaded already (server.cc), and behaves as that copy does. The copy has
another process id and is no child of its caller, and it inherits no limits or namespaces. A test
about those, or about the start itself, executes the program.
"""

import atexit
import functools
import os
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

_HERE = Path(__file__).absolute().parent
CLIENT = str(_HERE / "client")


@functools.cache
def _broker() -> str:
    """Starts the broker, which ends with this process, and returns the folder of its socket."""
    folder = tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"))
    lifeline, theirs = socket.socketpair()
    with theirs, socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        opened = os.open(folder, os.O_PATH)  # Its own path may be too long for an address.
        listener.bind(f"/proc/self/fd/{opened}/socket")
        os.close(opened)
        listener.listen()
        arguments = [str(listener.fileno()), str(_HERE / "server.so")]
        broker = subprocess.Popen(
            [sys.executable, "-IS", str(_HERE / "broker.py"), *arguments],
            stdin=theirs.fileno(),
            pass_fds=[listener.fileno()],
            cwd=folder,
        )

    @atexit.register
    def stop() -> None:
        with lifeline:
            lifeline.shutdown(socket.SHUT_WR)  # Forks of this process may have it too.
        broker.wait()  # So the copies' processor time counts as this process's.

    return folder


def variables(program: str, with_workers: bool = True) -> dict[str, str]:
    """Returns the variables with which CLIENT starts `program`.

    `with_workers` is for the processes that it starts from its own file, as with --np and --cpu.
    """
    own = {"STARLING_WARM_FOLDER": _broker(), "STARLING_WARM_PROGRAM": os.path.abspath(program)}
    return own | ({"STARLING_LAUNCHER": CLIENT} if with_workers else {})
