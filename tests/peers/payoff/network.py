"""Emulates slow links between sites, in network namespaces that have no route to the outside."""

import ctypes
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

INTERFACE = "wan"
_CLONE_NEWNET = 0x40000000
_CLONE_NEWUTS = 0x04000000
_SKIPPED = 77
_libc = ctypes.CDLL(None)


def exit_for_lack_of(requirement: str) -> NoReturn:
    print(f"this needs {requirement}")
    sys.exit(_SKIPPED)


def address(site: int) -> str:
    return f"10.78.0.{site + 1}"


def steps_to_send(billions: float, mbit: float, step_seconds: float) -> float:
    """Returns the steps that a real job takes to send its float32 model, without headers."""
    return billions * 32e3 / mbit / step_seconds


def bytes_sent() -> int:
    """Returns what the kernel has sent over this site's uplink."""
    lines = Path("/proc/thread-self/net/dev").read_text().splitlines()
    line = next(line for line in lines if f"{INTERFACE}:" in line)
    counters = line.split(":")[1].split()
    return int(counters[8])


def set_private_hostname(name: str) -> None:
    """Sets the host name for this process alone, in a new UTS namespace."""
    if _libc.unshare(_CLONE_NEWUTS) != 0:
        exit_for_lack_of("UTS namespaces")
    socket.sethostname(name)


def run_command(command: str) -> None:
    subprocess.run(command.split(), check=True)


def enter_new_namespace() -> int:
    has_tools = shutil.which("ip") and shutil.which("tc")
    if not has_tools or _libc.unshare(_CLONE_NEWNET) != 0:
        exit_for_lack_of("root and iproute2")
    run_command("ip link set lo up")
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def enter_namespace(namespace: int) -> None:
    if _libc.setns(namespace, 0) != 0:
        sys.exit("a network namespace could not be entered")


class Network:
    """Sites around a bridge, whose uplinks tbf shapes. It lasts as long as this process.

    The thread that creates it stays in the bridge's namespace.
    """

    def __init__(self, sites: int, bytes_per_second: float | None, frame: int = 1500) -> None:
        self._frame = frame
        self._hub = enter_new_namespace()
        run_command("ip link add hub up type bridge")
        self._namespaces = [self._add_site(site, bytes_per_second) for site in range(sites)]

    def _add_site(self, site: int, bytes_per_second: float | None) -> int:
        namespace = enter_new_namespace()
        hub = f"/proc/{os.getpid()}/fd/{self._hub}"
        peer = f"peer name to{site} mtu {self._frame} netns {hub}"
        run_command(f"ip link add {INTERFACE} mtu {self._frame} gso_max_segs 1 type veth {peer}")
        run_command(f"ip address add {address(site)}/24 dev {INTERFACE}")
        run_command(f"ip link set {INTERFACE} up")
        if bytes_per_second is not None:
            shape = f"rate {8 * bytes_per_second:.0f}bit burst {2 * self._frame + 100} limit 4mb"
            run_command(f"tc qdisc add dev {INTERFACE} root tbf {shape}")
        enter_namespace(self._hub)
        run_command(f"ip link set to{site} master hub up")
        return namespace

    def enter(self, site: int) -> None:
        enter_namespace(self._namespaces[site])
