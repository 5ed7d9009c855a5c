"""A wide-area network between emulated hosts: delay, rate limits, queues, loss and a firewall.

Many kernels lack sch_netem, so a thread carries the frames between TAP devices.
"""

import dataclasses
import fcntl
import heapq
import itertools
import os
import random
import select
import struct
import threading
import time
from collections.abc import Callable, Container, Iterator

LONGEST_QUEUE = 32767  # frames; current kernels refuse a larger txqueuelen

_SET_UP = 0x400454CA  # TUNSETIFF of linux/if_tun.h, with IFF_TAP and IFF_NO_PI
_FRAMES_ALONE = 0x0002 | 0x1000
_OFFLOAD_HEADER = 0x4000  # IFF_VNET_HDR
_SET_OFFLOADS = 0x400454D0  # TUNSETOFFLOAD, with TUN_F_CSUM and TUN_F_TSO4
_CHECKSUMS_AND_SEGMENTATION = 0x01 | 0x02
_PER_TURN = 64  # frames that are read before others may go on


@dataclasses.dataclass(frozen=True)
class Link:
    delay: float = 0  # seconds, one way
    rate: float | None = None  # bit/s
    queue: float = 0.1  # seconds; a frame that would wait longer for the rate is dropped
    loss: float = 0  # probability that a frame is dropped
    per_pair: bool = False  # every two hosts have the whole rate, and not every sender


def open_port(name: str, offloads: bool = False) -> int:
    """Creates the network card `name`, and returns the file from which its frames come.

    With `offloads`, a burst of frames comes as one packet behind a header, which Wire cannot read.
    """
    port = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    flags = _FRAMES_ALONE | _OFFLOAD_HEADER if offloads else _FRAMES_ALONE
    fcntl.ioctl(port, _SET_UP, struct.pack("16sH22x", name.encode(), flags))
    if offloads:
        fcntl.ioctl(port, _SET_OFFLOADS, _CHECKSUMS_AND_SEGMENTATION)
    return port


def _opened_port(frame: bytes) -> int | None:
    """Returns the TCP port to which a frame opens a connection, if it does."""
    if frame[12:14] != b"\x08\x00" or frame[23] != 6:
        return None
    tcp = frame[14 + 4 * (frame[14] & 15) :]
    return int.from_bytes(tcp[2:4], "big") if tcp[13] & 0x12 == 0x02 else None


def _waiting(port: int) -> Iterator[bytes]:
    for _ in range(_PER_TURN):
        try:
            yield os.read(port, 1 << 16)
        except OSError:  # Nothing more has come, or the host is gone.
            return


class Wire:
    """A switch between `ports`. Its public attributes may be changed while it runs."""

    def __init__(self, ports: list[int], link: Link) -> None:
        self.link = link
        self.open_ports: Container[int] | None = None  # TCP ports; None stands for all
        self.unplugged: set[int] = set()  # indices into `ports`, as below
        self.watcher: Callable[[bytes], object] | None = None  # sees every frame that passes
        self.sent = [0] * len(ports)  # bytes
        self.dropped = 0  # frames, by loss and by full queues
        self._ports = ports
        self._homes: dict[bytes, int] = {}  # by MAC address
        self._free: dict[bytes, float] = {}  # by queue: when its last frame has left
        self._under_way: list[tuple[float, int, int, bytes]] = []
        self._numbers = itertools.count()
        self._chance = random.Random(0)
        self._stop = os.eventfd(0)
        self._thread = threading.Thread(target=self._carry, daemon=True)
        self._thread.start()

    def close(self) -> None:
        os.eventfd_write(self._stop, 1)
        self._thread.join()
        for file in (self._stop, *self._ports):
            os.close(file)

    def _carry(self) -> None:
        while True:
            now = time.monotonic()
            while self._under_way and self._under_way[0][0] <= now:
                _, _, source, frame = heapq.heappop(self._under_way)
                self._deliver(source, frame)
            wait = max(0, self._under_way[0][0] - time.monotonic()) if self._under_way else None
            for port in select.select([self._stop, *self._ports], [], [], wait)[0]:
                if port == self._stop:
                    return
                source, now = self._ports.index(port), time.monotonic()
                for frame in _waiting(port):
                    self._take(source, frame, now)

    def _take(self, source: int, frame: bytes, now: float) -> None:
        self._homes[frame[6:12]] = source
        if source in self.unplugged:
            return
        if self.open_ports is not None:
            port = _opened_port(frame)
            if port is not None and port not in self.open_ports:
                return
        link = self.link
        queue = frame[:12] if link.per_pair else frame[6:12]
        begins = max(now, self._free.get(queue, 0))
        if begins > now + link.queue or self._chance.random() < link.loss:
            self.dropped += 1
            return
        leaves = self._free[queue] = begins + (8 * len(frame) / link.rate if link.rate else 0)
        self.sent[source] += len(frame)
        if self.watcher is not None:
            self.watcher(frame)
        heapq.heappush(self._under_way, (leaves + link.delay, next(self._numbers), source, frame))

    def _deliver(self, source: int, frame: bytes) -> None:
        home = self._homes.get(frame[:6])
        for target in range(len(self._ports)) if home is None else [home]:
            if target == source or target in self.unplugged:
                continue
            try:
                os.write(self._ports[target], frame)
            except OSError:  # Its card is not up yet.
                self.dropped += 1
