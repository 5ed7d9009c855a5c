"""Long checks of training across sites (docs/benchmarks.md). All need root and etcd.

failures  sites with private data on a distant, lossy network are killed, wiped, frozen and cut off
cost      the seconds for which a failure stalls the others with default settings
bytes     the run's count of bytes against the network's, and the traffic of a checkpoint
"""

from __future__ import annotations

import argparse
import os
import random
import signal
import statistics
import time
from pathlib import Path

from tests import starling
from tests.netcluster import sites
from tests.sites import site_run

PRIVATE_DATA = """
name: "sites" workers: 3 min_workers: 2
topology { name: "ring" }
algorithm { name: "gossip" config { order: ATC } }
optimizer { name: "sgd" config { lr: 0.01 } }
model { name: "mlp" config { hidden: 8 } }
dataset { name: "tensor_file" config {
  field { name: "x" train: "data/{worker}.csv:a,b" }
  field { name: "label" train: "data/{worker}.csv:y" }
} }
train { local_batch_size: 4 max_steps: 1000000 log_every_steps: 1 }
checkpoint { every_steps: 10 }
"""


def others_than(site: int) -> list[int]:
    return [other for other in range(3) if other != site]


def write_data(folder: str, site: int) -> None:
    rows = [f"{k % 7 + site},{k % 5},{k % 2}\n" for k in range([100, 300, 800][site])]
    os.makedirs(f"{folder}/data", exist_ok=True)
    Path(folder, f"data/{site}.csv").write_text("a,b,y\n" + "".join(rows))


def fail_and_return(run: site_run.SiteRun, site: int, kind: str) -> str:
    """Returns how long the others took to go on without the site, and then with it."""
    net, began = run.net, time.monotonic()
    if kind == "frozen":
        net.signal(site, signal.SIGSTOP)
    elif kind == "cut off":
        net.unplug(site)
    else:
        net.kill(site)
    run.await_checkpoint(others_than(site))
    without, said = time.monotonic(), len(net.log(site))
    if kind == "wiped":
        net.wipe(site)
        run.install(site)
        write_data(str(net.disk(site)), site)
    if kind == "frozen":
        net.signal(site, signal.SIGCONT)
    elif kind == "cut off":
        net.plug(site)
    else:
        run.start(site)
    run.await_checkpoint([0, 1, 2])
    back = time.monotonic()
    if kind == "wiped":  # Until then the store would not survive the next failure.
        run.wait("its member of etcd", lambda: "has caught up" in net.log(site)[said:])
    return (
        f"a checkpoint without it after {without - began:.0f} s, "
        f"and one with it {back - without:.0f} s after its return"
    )


def failures(options: argparse.Namespace) -> None:
    pooled = starling.scratch()
    with sites.Sites(3, sites.Link(delay=0.15, loss=0.02), open_ports=site_run.PORTS) as net:
        run = site_run.SiteRun(net, PRIVATE_DATA, starling.BINARY)
        run.patience = 1200  # The machine may be busy, and no time is judged here.
        for site in range(3):
            write_data(str(net.disk(site)), site)
            write_data(pooled, site)
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        chance = random.Random(options.seed)
        # Twelve failures bring each kind to each site.
        kinds = ["wiped", "killed", "cut off", "frozen"]
        for number in range(options.seed, options.seed + (options.count or 50)):
            site, kind = number % 3, kinds[number % 4]
            time.sleep(chance.uniform(0, 8))
            earlier = len(run.records(site, "eras.jsonl"))
            with run.undisturbed(others_than(site)):
                times = fail_and_return(run, site, kind)
            eras = [era["workers"] for era in run.records(site, "eras.jsonl")[earlier:]]
            print(f"site {site} {kind}: {times}; eras {eras}", flush=True)
        # On this network a site may miss the first era, and needs time to join.
        assert run.finish(300) == [0] * 3, run.logs()
        run.await_no_processes()
        starts = [era["step"] for era in run.records(0, "eras.jsonl")]
        assert starts == sorted(starts), starts
        fields = [
            f'field {{ name: "{name}" train: "{pooled}/data/{{worker}}.csv:{columns}" }}'
            for name, columns in (("x", "a,b"), ("label", "y"))
        ]
        run.check_record("--set=dataset.config={" + " ".join(fields) + "}")
        print(
            f"{len(starts)} eras and {run.step(0)} steps; no survivor was restarted, no step was "
            "made again, and threads give the same digest"
        )


def stall(run: site_run.SiteRun, site: int, whole_site: bool) -> float:
    """Kills a site or its worker, and returns the seconds until the others have made a step."""
    survivors = others_than(site)
    eras = len(run.records(survivors[0], "eras.jsonl"))
    worker = site_run.workers_below(run.processes[site].pid)[site]
    began = time.monotonic()
    if whole_site:
        run.net.signal(site, signal.SIGKILL)
    else:
        os.kill(worker, signal.SIGKILL)

    def has_stepped(survivor: int) -> bool:
        new = run.records(survivor, "eras.jsonl")[eras:]
        return bool(new) and site_run.logged_step(run.path(survivor)) > new[0]["step"]

    while not any(map(has_stepped, survivors)):
        assert time.monotonic() - began < run.patience, run.logs()
        time.sleep(0.005)  # `run.wait` is coarser than a step.
    return time.monotonic() - began


def cost(options: argparse.Namespace) -> None:
    config = site_run.CONFIG.replace(
        '"quadratic" config { dimension: 100 noise: 0.1 }', '"paced" config { parameters: 10000 }'
    )
    with sites.Sites(3, sites.Link(delay=options.round_trip / 2)) as net:
        run = site_run.SiteRun(net, config + "min_workers: 2")
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        chance = random.Random(options.seed)
        for whole_site in False, True:
            seconds = []
            for number in range(options.count or 9):
                site = number % 3
                time.sleep(chance.uniform(0, 2))
                with run.undisturbed(others_than(site)):
                    seconds.append(stall(run, site, whole_site))
                    if whole_site:
                        run.net.kill(site)
                        run.start(site)
                    run.await_checkpoint([0, 1, 2])
            print(
                f"{'site' if whole_site else 'process'} killed {len(seconds)} times: next step "
                f"after a median of {statistics.median(seconds):.2f} s, at most "
                f"{max(seconds):.2f} s; no step was made again",
                flush=True,
            )
            assert statistics.median(seconds) <= 10, seconds


def count_bytes(_: argparse.Namespace) -> None:
    config = site_run.CONFIG.replace("dimension: 100 ", "dimension: 250000 ") + "min_workers: 2"
    with sites.Sites(3, sites.Link()) as net:
        run = site_run.SiteRun(net, config)

        def train(name: str, *settings: str) -> tuple[list[int], dict[str, float]]:
            before = [net.sent(site) for site in range(3)]
            codes = run.train(f"--run_dir={name}", *(f"--set={each}" for each in settings))
            assert codes == [0] * 3, run.logs()
            summary = starling.summary(os.path.join(net.disk(0), name))
            return [net.sent(site) - before[site] for site in range(3)], summary

        sent, summary = train("gossip", "train.max_steps=40")
        kinds = "bytes_sent", "measurement_bytes", "checkpoint_bytes", "control_bytes"
        counted = 3 * sum(summary[kind + "_per_worker"] for kind in kinds)
        print(f"the run counts {counted / 1e6:.1f} MB, and the network {sum(sent) / 1e6:.1f} MB")
        assert abs(counted / sum(sent) - 1) < 0.1

        # Workers that differ and do not communicate: all but the last checkpoint are on the way.
        alone = ["algorithm.name=local_sgd", "mixing.every_steps=1000", "train.max_steps=210"]
        few, _summary = train("few", *alone, "checkpoint.every_steps=1000")
        many, _summary = train("many", *alone, "checkpoint.every_steps=10")
        each = [round((more - less) / 20e3) for less, more in zip(few, many, strict=True)]
        print(f"a checkpoint of 1 MB per worker sends {each} kB from the three sites")
        assert max(each) < 100


if __name__ == "__main__":
    sites.isolate()
    PROOFS = {"failures": failures, "cost": cost, "bytes": count_bytes}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("proof", choices=PROOFS)
    parser.add_argument("--count", type=int, help="how many failures")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--round_trip", type=float, default=0.05, help="seconds, for cost")
    arguments = parser.parse_args()
    PROOFS[arguments.proof](arguments)
