"""Measures the rate between two emulated sites, as `doctor` and a step of `gossip` see it."""

import json
import re
import shutil
from pathlib import Path

from tests import starling
from tests.netcluster import sites

PARAMETERS, STEPS = 10**7, 6
CONFIG = f"""
name: "rate" workers: 2 workers_per_node: 1
topology {{ name: "ring" }}
algorithm {{ name: "gossip" config {{ order: ATC }} }}
optimizer {{ name: "sgd" config {{ lr: 0.05 }} }}
model {{ name: "paced" config {{ parameters: {PARAMETERS} forward_ms: 0 backward_ms: 0 }} }}
dataset {{ name: "no_data" }}
train {{ local_batch_size: 1 max_steps: {STEPS} log_every_steps: 1 }}
"""


def set_mtu(net: sites.Sites, mtu: int) -> None:
    for site in range(2):
        net.run(site, ["ip", "link", "set", "eth0", "mtu", str(mtu)])


def measure(title: str, net: sites.Sites, *flags: str, mtu: int = 9000) -> None:
    out, program = Path(starling.scratch()), starling.LIGHT_BINARY
    starling.run("sites", f"--out={out}", *flags, "host0", "host1", binary=program)
    with net:
        set_mtu(net, mtu)
        for site in range(2):
            shutil.copytree(out / f"host{site}", Path(net.disk(site), "site"))
            Path(net.disk(site), "c").write_text(CONFIG)
        for words in ["doctor"], ["train", "--config=c", "--run_dir=run"]:
            jobs = [net.start(site, [program, *words, "--site=site"]) for site in range(2)]
            assert [job.wait(600) for job in jobs] == [0, 0], net.log(0) + net.log(1)
        print(title, "doctor:", re.findall("round trip.*", net.log(0) + net.log(1)))
        summary = json.loads(Path(net.disk(0), "run/summary.json").read_text())
        seconds = summary["step_ms"]["p50"] / 1000
        print(title, f"train: {32e-6 * PARAMETERS / seconds:.0f} Mbit/s each way", flush=True)
