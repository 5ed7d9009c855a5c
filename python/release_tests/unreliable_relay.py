"""A relay with a real sshd that listens on no port, and that can be slow, down or full.

As a program, this file is ssh's ProxyCommand. It carries the bytes to an sshd of its own.
"""

import contextlib
import getpass
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

SSHD = "/usr/sbin/sshd"
_SLOW_BYTES_PER_SECOND = 20_000
# As NFS does over its quota, it loses what was written.
_SYNC = """#!/bin/sh
[ -e "$HOME/full" ] && [ -f "$1" ] || exit 0
: > "$1"
echo "Disk quota exceeded" >&2
exit 1
"""


class Relay:
    """The relay's home directory, whose files `slow`, `down` and `full` cause its faults."""

    def __init__(self, home: Path) -> None:
        self.address = f"{getpass.getuser()}@relay"
        self._home = home

    @contextlib.contextmanager
    def fault(self, name: str) -> Iterator[None]:
        (self._home / name).touch()
        yield
        (self._home / name).unlink()


def _write_program(path: Path, text: str) -> None:
    path.write_text(text)
    path.chmod(0o755)


@contextlib.contextmanager
def relay() -> Iterator[Relay]:
    """Inside, `ssh` reaches only this relay."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # Sockets need a short path.
        home = Path(folder)
        if os.getuid() == 0:
            os.makedirs("/run/sshd", exist_ok=True)
        subprocess.run(
            ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", home / "key"], check=True
        )
        (home / "known").write_text("* " + (home / "key.pub").read_text())
        (home / "config").write_text(
            f"ProxyCommand {sys.executable} -IS {Path(__file__).resolve()} {home}\n"
            f"IdentityFile {home}/key\nIdentityAgent none\nUserKnownHostsFile {home}/known\n"
            "KexAlgorithms curve25519-sha256\n"
        )
        _write_program(home / "ssh", f'#!/bin/sh\nexec {shutil.which("ssh")} -F {home}/config "$@"')
        _write_program(home / "sync", _SYNC)
        with mock.patch.dict(os.environ, PATH=f"{home}:{os.environ['PATH']}", TMPDIR=folder):
            yield Relay(home)


def _carry_bytes(home: Path) -> None:
    if (home / "down").exists():
        return
    options = [
        f"AuthorizedKeysFile={home}/key.pub",
        f"SetEnv=HOME={home} PATH={home}:/usr/bin:/bin",
        *("StrictModes=no", "UsePAM=no", "PermitUserRC=no", "PasswordAuthentication=no"),
    ]
    command = [SSHD, "-i", "-f/dev/null", f"-h{home}/key", *(f"-o{one}" for one in options)]
    sshd = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0)

    def upload() -> None:
        assert sshd.stdin is not None
        with sshd.stdin, contextlib.suppress(OSError):
            while data := os.read(0, 4096):
                if (home / "slow").exists():
                    time.sleep(len(data) / _SLOW_BYTES_PER_SECOND)
                sshd.stdin.write(data)

    threading.Thread(target=upload, daemon=True).start()
    while sshd.poll() is None and home.exists() and not (home / "down").exists():
        time.sleep(0.1)
    sshd.kill()


if __name__ == "__main__":
    _carry_bytes(Path(sys.argv[1]))
