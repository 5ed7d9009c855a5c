"""Measures goodput: the tokens that enter the model per second, over what the sites train alone.

    python3 -m tests.peers.payoff.goodput VENV/bin/starling
        [--loops=lightning --scenarios=slow,slow+eval --settings=auto]
        [--method='methods/diloco algorithm.config.delay=15' --mbit=1000]

It needs root and iproute2, and all traffic stays in network namespaces of its own. It is a scale
model of a real job. A forward pass sleeps in place of a GPU, and tbf shapes each site's uplink so
that sending the model takes as many steps as in that job. Each pass marks one weight, and its
tokens count only if the final model has that mark, even weakened as by `blend`. The first 32 steps
and the final average are not in the goodput.

Processor time is not to scale (real_exchange.py measures it), so a pass is shortened by the time
for which its thread has computed or waited for a core since the last one. A site alone thus has a
known rate, which the rows `alone` check without Starling. Links have no added latency, but each
millisecond of the exchange's own stands for 60. A joiner's pieces of 256 kB are too coarse here to
yield to outer steps.

scenarios
  equal          two equal sites
  slow           site 1 takes 2.5 times as long for an example
  eval           an evaluation of 4 steps' time and a checkpoint of 2 more, every 96 steps
  join           a third site starts after step 32; the row stands for an hour with that one join
settings
  auto           method="auto"
  low_bandwidth  methods/low_bandwidth
  readme         dense DiLoCo every 16 steps
  guide          methods/sparseloco
  best           SparseLoCo every 32 steps, for someone who knows the speeds. A loop sets
                 train.sync_seconds, and evaluates after an outer step without averaged(). Under a
                 framework the slow site has a smaller batch, and a callback calls add_tokens().
"""

import argparse
import contextlib
import functools
import gc
import importlib
import itertools
import math
import os
import runpy
import sys
import tempfile
import time
from pathlib import Path

from tests.peers.payoff import goodput_report
from tests.peers.payoff.goodput_case import LAYER_BYTES, Case, SiteRecord, given_settings, settings
from tests.peers.payoff.network import Network, exit_for_lack_of, steps_to_send
from tests.peers.payoff.sites import RunFailed, Sites

_FLAGS = [
    ("loops", "loop,trainer", "of loop, trainer and lightning"),
    ("scenarios", "equal,slow,eval,join", "a + combines them"),
    ("settings", "", "of alone and those above; by default all"),
    ("billions", 1.0, "the real job's parameters, in float32"),
    ("mbit", 500.0, "the real job's uplinks"),
    ("seconds", 3.0, "the real job's step"),
    ("slowness", 2.5, "of the slow site"),
    ("eval-every", 96, "steps"),
    ("steps", 96, "that are timed, a multiple of the interval; a join takes 2 or 3 times as many"),
    ("warm", 32, "steps before those, also a multiple of the interval"),
    ("accumulate", 1, "micro-batches in a step"),
    ("processes", 1, "of each site, with DDP"),
    ("ms", 50.0, "a step here; raise it on a busy machine"),
    ("layers", 8, "of 256 kB each, here"),
    ("patch", "", "a Python file to run first, such as a prototype"),
]
_ENVIRONMENT = {
    "GOODPUT_STARTED": "1",
    "OMP_NUM_THREADS": "1",
    "MKL_NUM_THREADS": "1",
    "GLOO_SOCKET_IFNAME": "lo",
    "CUDA_VISIBLE_DEVICES": "",
    "HF_HUB_OFFLINE": "1",
    "PYTHONDONTWRITEBYTECODE": "1",
}
_JOINER_GRACE_SECONDS = 3


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("starling", type=Path)
    for name, default, text in _FLAGS:
        parser.add_argument(
            f"--{name}", default=default, type=type(default), help=f"{text} ({default or 'none'})"
        )
    parser.add_argument(
        "--method",
        action="append",
        default=[],
        metavar="'RECIPE PATH=VALUE...'",
        help="in place of the settings; its rows are given1, given2 and so on",
    )
    parser.add_argument(
        "--set", action="append", default=[], metavar="PATH=VALUE", help="added to all settings"
    )
    return parser.parse_args()


def restart_in_python_of(starling: Path) -> None:
    python = starling.absolute().with_name("python")
    if not (os.access(starling, os.X_OK) and os.access(python, os.X_OK)):
        exit_for_lack_of(f"{starling} and the python beside it")
    os.execve(python, [python, "-m", __spec__.name, *sys.argv[1:]], os.environ | _ENVIRONMENT)


def import_job(loop: str) -> type:
    """Imports only the framework that is asked for."""
    try:
        return importlib.import_module(f"{__package__}.goodput_{loop}").Job
    except ImportError as error:
        exit_for_lack_of(error.name)


def cases(args: argparse.Namespace) -> list[Case]:
    names = args.settings.split(",") if args.settings else settings(args)
    rows = itertools.product(args.loops.split(","), args.scenarios.split(","), names)
    return [
        Case(args, loop, scenario, setting)
        for loop, scenario, setting in rows
        if setting != "alone" or scenario == "eval" or args.settings
    ]


def wait_for_end(sites: Sites, count: int) -> None:
    deadline = math.inf
    while not sites.have_ended(count):
        sites.check_alive()
        if sites.have_ended(2):
            deadline = min(deadline, time.monotonic() + _JOINER_GRACE_SECONDS)
        if time.monotonic() > deadline:
            raise RunFailed("the third site had not joined by the end; raise --steps")
        time.sleep(0.1)


def train(case: Case, job_class: type, network: Network, send_steps: float) -> list[SiteRecord]:
    count = 3 if case.has_join else 2
    timeout = 120 + case.total_steps * case.step_seconds * (case.args.slowness + send_steps)
    with (
        tempfile.TemporaryDirectory(prefix="goodput") as folder,
        contextlib.closing(Sites(network, Path(folder), timeout)) as sites,
    ):
        sites.write_site_folders(count)
        for site, rank in itertools.product(range(count), range(case.args.processes)):
            job = job_class(case, site)
            sites.start(site, functools.partial(job.run, rank))
        wait_for_end(sites, count)
        return [sites.result(site) for site in range(count)]


def main() -> int:
    args = parse_arguments()
    if not os.environ.get("GOODPUT_STARTED"):
        restart_in_python_of(args.starling)
    send_steps = steps_to_send(args.billions, args.mbit, args.seconds)
    send_seconds = send_steps * args.ms / 1000
    network = Network(3, args.layers * LAYER_BYTES / send_seconds)
    jobs = {loop: import_job(loop) for loop in args.loops.split(",")}
    if args.patch:
        runpy.run_path(args.patch)
    gc.freeze()  # A full collection would take several steps.

    targets = {"alone": 0.99, "auto": 0.95} | dict.fromkeys(given_settings(args), 0.95)
    checks = []
    goodput_report.print_header(args, send_steps)
    for case in cases(args):
        try:
            records = train(case, jobs[case.loop], network, send_steps)
            goodput, text = goodput_report.summarize(case, records)
        except RunFailed as error:
            goodput = 0
            text = str(error)
        print(f"{case.loop:9} {case.scenario:9} {case.setting:13} {text}", flush=True)
        if case.setting in targets:
            checks.append((case, goodput, targets[case.setting]))
    gc.unfreeze()

    print()
    for case, goodput, target in checks:
        verdict = "ok  " if goodput >= target else "MISS"
        print(f"{verdict} {case}: {goodput:.3f} (target: at least {target})")
    return 0 if all(goodput >= target for _, goodput, target in checks) else 1


if __name__ == "__main__":
    sys.exit(main())
