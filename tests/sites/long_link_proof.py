"""Compares two sites' rate with that of bare TCP streams, at 1 Gbit/s and a 150 ms round trip."""

import sys
from pathlib import Path

from tests.netcluster import sites
from tests.sites import rates

LINK = sites.Link(delay=0.075, rate=1e9, queue=2)  # Nothing is dropped, so the window is the limit.
MTU = 60000  # With smaller packets, the emulated wire's processor time would be the limit.


def measure_bare(streams: int) -> None:
    script = Path(__file__).resolve().with_name("bare_streams.py")
    words = [sys.executable, str(script), *map(str, [streams, 4 * rates.PARAMETERS, rates.STEPS])]
    with sites.Sites(2, LINK) as net:
        rates.set_mtu(net, MTU)
        jobs = [net.start(site, words) for site in range(2)]
        assert [job.wait(600) for job in jobs] == [0, 0], net.log(0) + net.log(1)
        print(f"bare streams, {streams}: {float(net.log(0)):.0f} Mbit/s each way", flush=True)


if __name__ == "__main__":
    sites.isolate()
    for count in 1, 8, 16:
        measure_bare(count)
    rates.measure("starling", sites.Sites(2, LINK), "--store=embedded", mtu=MTU)
