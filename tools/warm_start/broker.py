"""Hands each client to a server that has loaded its program, and starts servers on first need.

    broker.py LISTENER SERVER_LIBRARY

LISTENER is the number of a listening socket. The broker ends when its standard input does.
"""

import contextlib
import os
import re
import select
import socket
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

# What the loader, the libraries and Python read before main(), and so a server once for all copies.
_READ_EARLY = re.compile(
    rb"(PATH|HOME|LANG|(LC|LD|GLIBC|MALLOC|OMP|MKL|OPENBLAS|ATEN|DNNL|CUDA)_\w+"
    rb"|PYTHON(?!UNBUFFERED)\w+|STARLING_(BUNDLE|INSTALLED))="
)
_NAMES_PYTHON = re.compile(rb"""[="']python\b|\.py\b""")
_LONGEST = 1 << 18  # of a request, and of a config


def _needs_python(directory: bytes, arguments: list[bytes]) -> bool:
    """Guesses from the arguments and the configs that they name. A wrong guess only costs time."""
    texts = list(arguments)
    for argument in arguments:
        named = os.path.join(directory, argument.rpartition(b"=")[2])
        for path in named, named + b"/config.textproto":
            if path.endswith(b".textproto") and os.path.isfile(path):
                with contextlib.suppress(OSError), open(path, "rb") as file:
                    texts.append(re.sub(rb"#.*", b"", file.read(_LONGEST)))
    return any(map(_NAMES_PYTHON.search, texts))


class Kind(NamedTuple):
    """What the copies of one server have in common."""

    program: bytes
    variables: frozenset[bytes]
    with_python: bool


def _kind_of(request: bytes) -> Kind:
    """Reads the first message of request.h."""
    directory, count, program, *rest = request.split(b"\0")
    arguments, variables = rest[: int(count) - 1], rest[int(count) - 1 :]
    early = frozenset(filter(_READ_EARLY.match, variables))
    return Kind(program, early, _needs_python(directory, arguments))


class Server:
    def __init__(self, kind: Kind, library: str) -> None:
        entries = (os.fsdecode(entry).partition("=") for entry in kind.variables)
        variables = {name: value for name, _, value in entries} | {"LD_PRELOAD": library}
        if kind.with_python:
            code = Path(__file__).with_name("interpreter.py").read_text(encoding="utf-8")
            variables["STARLING_WARM_PYTHON"] = code
        self.socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            self.process = subprocess.Popen([kind.program], stdin=theirs.fileno(), env=variables)


def main(listener: socket.socket, library: str) -> None:
    servers: dict[Kind, Server] = {}
    while sys.stdin not in select.select([sys.stdin, listener], [], [])[0]:
        with listener.accept()[0] as client:
            request = client.recv(_LONGEST, socket.MSG_PEEK)
            if not request:  # It was killed.
                continue
            kind = _kind_of(request)
            try:
                if kind not in servers:
                    servers[kind] = Server(kind, library)
                socket.send_fds(servers[kind].socket, [b"\0"], [client.fileno()])
            except OSError as error:  # Only this client fails.
                print(f"warm start: {error}", file=sys.stderr)
    for server in servers.values():
        server.socket.close()
        server.process.wait()


if __name__ == "__main__":
    main(socket.socket(fileno=int(sys.argv[1])), sys.argv[2])
