"""Three sites with default settings on bad links: each run must take one era.

LOSSY_SECONDS in the environment shortens the hour at 5 % loss.
"""

import os
import time
import unittest

from tests.netcluster import sites, wide_area
from tests.netcluster.wide_area import PORTS, Process, configure, read, start_site


def start_all(net: sites.Sites) -> list[Process]:
    wide_area.hand_out_keys(net)
    return [start_site(net, i, "--set=min_workers=2", "--resume") for i in range(net.count)]


class LinksProof(wide_area.WideAreaTest):
    def expect_one_era(self, net: sites.Sites, seconds: float) -> None:
        begin = time.monotonic()
        self.expect_codes(net, start_all(net), [0, 0, 0], seconds)
        eras = read(net, "run/eras.jsonl").splitlines()
        self.assertEqual(len(eras), 1, eras)
        print(
            f"one era in {time.monotonic() - begin:.0f} s; site 0 sent {net.sent(0) / 1e6:.1f} MB;"
            f" {net.wire.dropped} packets were dropped"
        )

    def test_100_mb_over_20_mbit_with_bbr(self) -> None:
        link = sites.Link(delay=0.025, rate=20e6)
        with sites.Sites(3, link, congestion="bbr", open_ports=PORTS) as net:
            configure(net, steps=2, parameters=25_000_000)
            self.expect_one_era(net, 1800)

    def test_an_hour_at_5_percent_loss(self) -> None:
        seconds = int(os.environ.get("LOSSY_SECONDS", "3600"))
        with sites.Sites(3, sites.Link(delay=0.05, loss=0.05), open_ports=PORTS) as net:
            # Long steps leave the connections idle, where only probes show that they live.
            configure(net, steps=seconds // 20, step_ms=20_000)
            self.expect_one_era(net, 2 * seconds)

    def test_a_site_that_is_gone_is_named_within_40_seconds(self) -> None:
        with sites.Sites(3, sites.Link(delay=0.05), open_ports=PORTS) as net:
            configure(net, steps=10**6, step_ms=100)
            wide_area.hand_out_keys(net)
            for i in range(3):
                start_site(net, i)
            self.await_step(net)
            net.unplug(2)
            begin = time.monotonic()
            is_named = sites.wait_until(lambda: "worker 2 was lost" in net.log(0), 40)
            self.assertTrue(is_named, net.log(0))
            print(f"named after {time.monotonic() - begin:.1f} s")

    def test_the_packets_tell_nothing(self) -> None:
        self.check_secrecy(parameters=100_000)


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
