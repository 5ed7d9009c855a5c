#!/usr/bin/env python3
"""Compares whole jobs at a real size: start, training, evaluation and checkpoints.

    tests/peers/whole_job.py --python=PYTHON --starling=PROGRAM      # as root, on a quiet machine

Two emulated hosts train a GPT of DistilGPT-2's shape (82 M parameters) with Starling's allreduce,
gossip and diloco, and with DDP, Decent-DP and DiLoCo in plain PyTorch. The kernel counts wall time,
peak memory and wire bytes (meter.py). `link` is the time for which Starling's bytes occupy the
link, which no implementation of the method can undercut.
"""

import argparse
import dataclasses
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]

# Starling's algorithm: its peer, and the fields that make it the same method.
PAIRS = {
    "allreduce": ("DDP", []),
    "gossip": ("Decent-DP", []),
    "diloco": ("DiLoCo", ["--set=mixing.every_steps=3"]),
}
TEXT_BYTES = 11500  # Its last two twentieths are four examples each.


@dataclasses.dataclass
class Cost:
    seconds: float  # of the slower host
    peak_bytes: float  # of the larger process
    wire_bytes: float  # mean of the hosts


def prepare(folder: Path) -> list[str]:
    """Writes the job's text into `folder`, and returns the flags that name the job."""
    text = random.Random(1).choices("abcdefghij\n", k=TEXT_BYTES)
    (folder / "text.txt").write_text("".join(text))
    return [f"--config={HERE}/whole_job.textproto", f"--set=dataset.config.path={folder}/text.txt"]


def measure(command: list[str], folder: Path, mbit: int) -> Cost:
    cluster = [str(ROOT / "tests/netcluster/run"), "--hosts=2", f"--rate={mbit}mbit"]
    meter = [f"--program={HERE / 'meter.py'}", "--", str(folder)]
    done = subprocess.run(cluster + meter + command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)}\n{done.stderr[-2000:]}")
    hosts = [Cost(**json.loads(path.read_text())) for path in folder.glob("host*.json")]
    return Cost(
        seconds=max(host.seconds for host in hosts),
        peak_bytes=max(host.peak_bytes for host in hosts),
        wire_bytes=sum(host.wire_bytes for host in hosts) / len(hosts),
    )


def compare(algorithm: str, options: argparse.Namespace) -> None:
    peer, fields = PAIRS[algorithm]
    with tempfile.TemporaryDirectory() as folder:
        script = [str(HERE / "whole_job_torch.py"), peer, folder, str(options.steps)]
        theirs = measure([options.python, *script], Path(folder), options.mbit)
    with tempfile.TemporaryDirectory() as folder:
        train = ["train", *prepare(Path(folder)), f"--run_dir={folder}/run", *fields]
        train += [f"--set=algorithm.name={algorithm}", f"--set=train.max_steps={options.steps}"]
        ours = measure([options.starling, *train], Path(folder), options.mbit)
    for name, cost in (peer, theirs), (algorithm, ours):
        print(
            f"{name:10} {cost.seconds:8.1f} {cost.peak_bytes / 1e9:8.2f}"
            f" {cost.wire_bytes / 1e9:8.3f}"
        )
    print(
        f"{'ratio':10} {ours.seconds / theirs.seconds:8.2f}"
        f" {ours.peak_bytes / theirs.peak_bytes:8.2f} {ours.wire_bytes / theirs.wire_bytes:8.3f}"
    )
    link = 8 * ours.wire_bytes / (options.mbit * 1e6)
    print(f"{'link':10} {link:8.1f}   ({link / theirs.seconds:.2f} of {peer})\n", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", nargs="+", choices=list(PAIRS), default=list(PAIRS))
    parser.add_argument("--mbit", type=int, default=300, help="rate of each host")
    parser.add_argument("--steps", type=int, default=6, help="a multiple of 3")
    parser.add_argument("--python", default=sys.executable, help="has PyTorch and Decent-DP")
    parser.add_argument("--starling", default=str(ROOT / "bazel-bin/experiments/starling"))
    options = parser.parse_args()
    if options.steps < 3 or options.steps % 3 != 0:
        parser.error("--steps must be a positive multiple of 3")
    print(f"{'':10} {'seconds':>8} {'peak GB':>8} {'wire GB':>8}", flush=True)
    for algorithm in options.only:
        compare(algorithm, options)


if __name__ == "__main__":
    main()
