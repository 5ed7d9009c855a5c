"""GPipe on long emulated links with and without TCP's slow start after idle, against `advise`.

NCCL opens 16 connections per peer on AWS. These hosts have one, with a sixteenth of the rate and of
the message, so that each connection sees what it does there.
"""

import dataclasses
import json
import os
import statistics
import sys
import unittest

from tests import starling
from tests.netcluster import sites

STAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "slow_start_stage.py")
STEPS = 4  # The first one opens the receive windows, and does not count.
MESSAGE_BYTES, FORWARD_MS, BACKWARD_MS = 2**23 // 16, 19, 57  # three layers of GPT-3 XL on a V100
MTU = 9001  # as on AWS
SEGMENT, FRAME = MTU - 52, MTU + 14


@dataclasses.dataclass(frozen=True)
class Case:
    stages: int
    micro_batches: int
    gbps: float  # of all 16 connections
    delay_ms: int
    restarts: bool


def measured_ms(case: Case) -> float:
    link = sites.Link(delay=case.delay_ms / 1e3, rate=1e9 * case.gbps / 16, queue=60)
    restart = f"net.ipv4.tcp_slow_start_after_idle={case.restarts:d}"
    numbers = case.stages, STEPS, case.micro_batches, MESSAGE_BYTES, FORWARD_MS, BACKWARD_MS
    with sites.Sites(case.stages, link) as net:
        for host in range(case.stages):
            net.run(host, ["ip", "link", "set", "eth0", "mtu", str(MTU)]).check_returncode()
            net.run(host, ["sysctl", restart]).check_returncode()
        stages = [
            net.start(host, [sys.executable, STAGE, str(host), *map(str, numbers)])
            for host in range(case.stages)
        ]
        assert stages[0].wait(120) == 0, net.log(0)
        return statistics.median(map(float, net.log(0).split()[1:]))


def predicted_ms(case: Case) -> float:
    parts, passes_ms = case.micro_batches, FORWARD_MS + BACKWARD_MS
    cluster = f"""nic_gbps: {case.gbps / 16} payload_share: {SEGMENT / FRAME}
        site {{ name: "all" nodes: {case.stages} latency_us: {1000 * case.delay_ms} }}
        model {{ name: "stages" fixed_ms: {case.stages * parts * passes_ms} bucket {{ mb: 1 }}
                 forward_share: {FORWARD_MS / passes_ms}
                 activation_mb: {parts * MESSAGE_BYTES / 1e6} }}"""
    if case.restarts:
        cluster += f" tcp_initial_window_mb: {10 * SEGMENT / 1e6}"
    config = f"""workers: {case.stages} pipeline {{ stages: {case.stages} }}
        algorithm {{ name: "allreduce" }} train {{ micro_batches: {parts} }}"""
    flags = "--config=" + starling.write(config), "--cluster=" + starling.write(cluster)
    result = starling.run("advise", "--json", *flags, binary=starling.LIGHT_BINARY)
    assert result.code == 0, result.err
    return float(json.loads(result.out)[0]["gpipe_ms"])


class SlowStartProof(unittest.TestCase):
    def test_predictions_are_within_five_percent(self) -> None:
        for case in (
            Case(8, 32, 1, 10, restarts=True),
            Case(8, 32, 1, 50, restarts=False),
            Case(8, 32, 1, 50, restarts=True),
            Case(4, 16, 0.5, 120, restarts=True),
        ):
            with self.subTest(case):
                predicted, measured = predicted_ms(case), measured_ms(case)
                without = predicted_ms(dataclasses.replace(case, restarts=False))
                print(f"{case}: measured {measured:.0f} ms, predicted {predicted:.0f} ms")
                print(f"  and {without:.0f} ms without tcp_initial_window_mb", flush=True)
                self.assertAlmostEqual(predicted / measured, 1, delta=0.05)


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
