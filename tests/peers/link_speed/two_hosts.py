"""Two emulated hosts and their link, in network namespaces that have no route to the outside.

Frames have 1,500 bytes, and the rate counts the headers of each. As with a real network card, the
kernel handles a short burst of frames as one packet. Otherwise the emulation would take a large
part of the workers' cores on a fast link, most of all from the methods that send much.
"""

import os

from tests.netcluster import wire
from tests.peers.link_speed import delay_line
from tests.peers.payoff.network import (
    INTERFACE,
    address,
    enter_namespace,
    enter_new_namespace,
    run_command,
)

FRAME_BYTES = 1500
CONGESTION_CONTROL = "cubic"

_ETHERNET_HEADER_BYTES = 14
_BURST_SECONDS = 0.001
_MOST_FRAMES_IN_BURST = 44  # which fill a packet of 64 KiB
_QUEUE_SECONDS = 0.25


def _frames_in_burst(bytes_per_second: float | None) -> int:
    if bytes_per_second is None:
        return _MOST_FRAMES_IN_BURST
    frames = round(_BURST_SECONDS * bytes_per_second / FRAME_BYTES)
    return min(max(frames, 1), _MOST_FRAMES_IN_BURST)


def _configure_card(host: int, bytes_per_second: float | None) -> None:
    frames = _frames_in_burst(bytes_per_second)
    run_command(f"ip link set {INTERFACE} mtu {FRAME_BYTES} gso_max_segs {frames} up")
    run_command(f"ip address add {address(host)}/24 dev {INTERFACE}")
    # A namespace's default may only be one of the algorithms that the machine allows all users.
    run_command(f"ip route add {address(1 - host)} dev {INTERFACE} congctl {CONGESTION_CONTROL}")
    if bytes_per_second is None:
        return
    # The bucket holds two packets, so that a late timer loses no bandwidth.
    burst = 2 * frames * (FRAME_BYTES + _ETHERNET_HEADER_BYTES)
    shape = f"rate {8 * bytes_per_second:.0f}bit burst {burst} latency {_QUEUE_SECONDS}s"
    run_command(f"tc qdisc add dev {INTERFACE} root tbf {shape}")


class TwoHosts:
    """Each direction has `bytes_per_second`, or no limit if that is None."""

    def __init__(self, bytes_per_second: float | None, round_trip_seconds: float) -> None:
        self._namespaces = [enter_new_namespace(), enter_new_namespace()]
        self._delay_line: delay_line.DelayLine | None = None
        ports = []
        if not round_trip_seconds:
            first = f"/proc/{os.getpid()}/fd/{self._namespaces[0]}"
            run_command(f"ip link add {INTERFACE} type veth peer name {INTERFACE} netns {first}")
        for host in range(2):
            self.enter(host)
            if round_trip_seconds:
                ports.append(wire.open_port(INTERFACE, offloads=True))
            _configure_card(host, bytes_per_second)
        if round_trip_seconds:
            self._delay_line = delay_line.DelayLine(ports, round_trip_seconds / 2)

    def enter(self, site: int) -> None:
        enter_namespace(self._namespaces[site])

    def close(self) -> None:
        if self._delay_line is not None:
            self._delay_line.close()
        for namespace in self._namespaces:
            os.close(namespace)
