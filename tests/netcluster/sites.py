"""Emulated sites for tests: hosts with disks of their own, joined by a wide-area network.

    with sites.Sites(3, sites.Link(delay=0.15, rate=20e6, loss=0.02)) as net:
        workers = [net.start(i, [program, ...]) for i in range(3)]

The test's main calls `isolate()` first. Unlike `run`, this needs no MPI, and the test starts and
ends the processes of each site itself.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable, Container, Mapping, Sequence
from pathlib import Path

from tests.netcluster import wire

Link = wire.Link
DISK = "/mnt"  # where a site sees its disk, and its working directory

_ISOLATED = "STARLING_TEST_IS_ISOLATED"
_UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
_HOLD = """set -e
hostname "$0"
mount --bind "$1/hosts" /etc/hosts
mount --bind "$2" /mnt
mount -t tmpfs tmpfs "$1"
echo
exec sleep infinity"""


def is_isolated() -> bool:
    return _ISOLATED in os.environ


def isolate() -> None:
    """Starts this script again in namespaces of its own, if the machine allows that.

    No packet can leave them, and no process outlives the script.
    """
    if is_isolated():
        return
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if not shutil.which("unshare"):
        return
    if subprocess.run([*_UNSHARE, "ip", "link"], capture_output=True, check=False).returncode == 0:
        # The shell is the namespace's init, which collects the orphans of killed sites.
        script = 'ip link set lo up; "$@" & wait $!'
        line = [*_UNSHARE, "sh", "-c", script, "sh", sys.executable, *sys.orig_argv[1:]]
        # The script's imports have changed os.environ, and will do so again.
        entries = os.fsdecode(Path("/proc/self/environ").read_bytes()).split("\0")
        original = dict(entry.split("=", 1) for entry in entries if "=" in entry)
        os.execvpe(line[0], line, {**original, "PATH": os.environ["PATH"], _ISOLATED: "1"})


def wait_until(condition: Callable[[], object], seconds: float) -> bool:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(0.05)
    return True


class Sites:
    """Site i is called host<i>. A firewall drops connections to all but `open_ports`."""

    def __init__(
        self,
        count: int,
        link: Link | None = None,
        congestion: str = "cubic",
        open_ports: Container[int] | None = None,
        shared_disk: bool = False,
    ) -> None:
        if _ISOLATED not in os.environ:
            raise unittest.SkipTest("emulated sites need root, iproute2 and a call of isolate()")
        self.count = count
        self._shared_disk = shared_disk
        self._root = Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"), prefix="sites"))
        names = "".join(f"{self.address(i)} host{i}\n" for i in range(count))
        (self._root / "hosts").write_text("127.0.0.1 localhost\n" + names)
        self._holders: list[subprocess.Popen[bytes]] = []
        self._started: list[subprocess.Popen[bytes]] = []
        self.wire = wire.Wire([self._add(i, congestion) for i in range(count)], link or Link())
        self.wire.open_ports = open_ports

    def __enter__(self) -> "Sites":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.wire.close()
        for i, holder in enumerate(self._holders):
            self.kill(i)
            holder.kill()
            holder.communicate()
        for process in self._started:
            process.wait()
        shutil.rmtree(self._root)

    @staticmethod
    def address(site: int) -> str:
        return f"10.0.0.{site + 1}"

    def disk(self, site: int) -> str:
        """Returns where the test finds what the site sees at DISK."""
        return str(self._root / f"disk{0 if self._shared_disk else site}")

    def log(self, site: int) -> str:
        """Returns what all processes from `start` have printed at the site."""
        path = self._root / f"log{site}"
        return path.read_text(errors="replace") if path.exists() else ""

    def start(
        self, site: int, argv: Sequence[str], env: Mapping[str, str] | None = None
    ) -> "subprocess.Popen[bytes]":
        with open(self._root / f"log{site}", "ab") as log:
            process = subprocess.Popen(
                [*self._inside(site), *argv],
                env=self._environment(env),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        self._started.append(process)
        return process

    def run(
        self,
        site: int,
        argv: Sequence[str],
        env: Mapping[str, str] | None = None,
        timeout: float = 120,
    ) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            [*self._inside(site), *argv],
            env=self._environment(env),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )

    def processes(self, site: int) -> dict[int, str]:
        """Returns the names of all processes of a site, by their ids."""
        holder = self._holders[site].pid
        network = os.readlink(f"/proc/{holder}/ns/net")
        found = {}
        for process in sorted(int(name) for name in os.listdir("/proc") if name.isdigit()):
            with contextlib.suppress(OSError):  # It has ended.
                if process != holder and os.readlink(f"/proc/{process}/ns/net") == network:
                    found[process] = Path(f"/proc/{process}/comm").read_text().strip()
        return found

    def signal(self, site: int, number: int) -> int:
        """Sends a signal to all processes of a site, and returns how many these are."""
        processes = self.processes(site)
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, number)
        return len(processes)

    def kill(self, site: int) -> None:
        wait_until(lambda: self.signal(site, signal.SIGKILL) == 0, 30)

    def wipe(self, site: int) -> None:
        for path in Path(self.disk(site)).iterdir():
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()

    def unplug(self, site: int) -> None:
        self.wire.unplugged.add(site)

    def plug(self, site: int) -> None:
        self.wire.unplugged.discard(site)

    def sent(self, site: int) -> int:
        """Returns the bytes of all frames that have left the site."""
        return self.wire.sent[site]

    def watch(self, watcher: Callable[[bytes], object] | None) -> None:
        self.wire.watcher = watcher

    def _inside(self, site: int) -> list[str]:
        target = str(self._holders[site].pid)
        return ["nsenter", "--net", "--mount", "--uts", "--target", target, "env", "-C", DISK]

    @staticmethod
    def _environment(env: Mapping[str, str] | None) -> dict[str, str]:
        return {**os.environ, "XDG_CACHE_HOME": DISK + "/cache", **(env or {})}

    def _hold(self, site: int, name: str) -> "subprocess.Popen[bytes]":
        """Starts the process that holds the namespaces of a host with the site's disk."""
        os.makedirs(self.disk(site), exist_ok=True)
        hold = ["sh", "-c", _HOLD, name, str(self._root), self.disk(site)]
        holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", *hold], stdout=subprocess.PIPE
        )
        if holder.stdout is None or not holder.stdout.readline():
            raise RuntimeError(f"cannot create site {site}")
        return holder

    def _add(self, site: int, congestion: str) -> int:
        """Creates a site, and returns the other end of its network card."""
        holder = self._hold(site, f"host{site}")
        self._holders.append(holder)
        port = wire.open_port("eth0")
        subprocess.run(["ip", "link", "set", "eth0", "netns", str(holder.pid)], check=True)
        card = "02:00:00:00:00:{:02x}".format
        lines = [
            "link set lo up",
            f"link set eth0 address {card(site)} txqueuelen {wire.LONGEST_QUEUE} addrgenmode none",
            "link set eth0 up",
            f"address add {self.address(site)}/24 dev eth0",
            # A namespace's sysctl takes only the few algorithms that the machine allows.
            f"route replace 10.0.0.0/24 dev eth0 congctl {congestion}",
        ]
        # As behind a router, nobody learns from ARP that a site is gone.
        lines += [
            f"neighbour add {self.address(other)} lladdr {card(other)} dev eth0 nud permanent"
            for other in range(self.count)
            if other != site
        ]
        batch = "\n".join(lines) + "\n"
        subprocess.run(
            [*self._inside(site), "ip", "-batch", "-"], input=batch, text=True, check=True
        )
        return port
