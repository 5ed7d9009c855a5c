#!/usr/bin/env python3
"""How long a training step takes here with what people use today, and with Starling, in turns.

    tests/peers/compare.py                     # both parts, as root
    tests/peers/compare.py hosts --mbit=300    # one part, one rate

  hosts   two emulated hosts (tests/netcluster) with a worker each: PyTorch's DistributedDataParallel
          and Decent-DP over gloo beside Starling's allreduce and gossip over mpi. `bound` is what no
          overlap can beat. It is the larger of two times: what gossip's bytes take at this rate,
          and a step without messages, with what a step of PyTorch takes longer while bare sockets
          carry the parameters. The rows "in a script" are starling.DataParallel with torch's Adam
          over gloo, in the same processes as DDP and Decent-DP. The exit code is 1 unless each ends
          with its peer's loss
  alone   one worker without anybody to talk to: PyTorch and Starling

PyTorch is that of --python, which needs Decent-DP too: pip install torch decent-dp numpy. Each figure
is the median over the steps of a run, and then over the turns. Two systems are level if the ranges of
their turns overlap.
"""

import argparse
import collections
import json
import math
import os
import statistics
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.realpath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
WORKER = os.path.join(HERE, "torch_worker.py")

# The nets of torch_worker.py.
MODELS = {
    "gpt": """
model { name: "gpt2" config { layers: 8 heads: 4 width: 128 } }
dataset { name: "text" config { path: "%s" tokenizer: BYTES context: 128 } }
train { local_batch_size: 4 max_steps: 20 }
""" % os.path.join(ROOT, "docs/clusters.md"),
    "resnet": """
model { name: "resnet" config { depth: 50 width: 48 blocks: [1, 1, 1] } }
dataset { name: "synthetic_classification" config {
  shape: [3, 64, 64] train_examples: 512 validation_examples: 8 test_examples: 8 } }
train { local_batch_size: 8 max_steps: 20 }
""",
}
COMMON = """
name: "peers"
topology { name: "complete" }
optimizer { name: "adam" }
arm { name: "allreduce" set: "algorithm.name=allreduce" }
"""
GOSSIP = 'arm { name: "gossip" }\n'
NO_MESSAGES = 'arm { name: "computing" set: "mixing.every_steps=1000" }\n'
# Nothing but steps.
ONLY_STEPS = ["--set=" + field for field in (
    "train.eval_every_steps=0", "train.consensus_every_steps=0", "train.evaluate_each_worker=false",
    "checkpoint.keep=0")]
PEERS = {"allreduce": ("DDP", "DDP, tuned"), "gossip": ("Decent-DP", "Decent-DP, tuned")}
LOSS_TOLERANCE = 1e-4  # relative


def run(command):
    """Returns what a command prints, and ends with its complaint if it fails."""
    completed = subprocess.run(command, capture_output=True, text=True, check=False)
    if completed.returncode != 0:
        sys.exit("%s\n%s" % (" ".join(command), completed.stderr[-2000:]))
    return completed.stdout


def on_hosts(mbit, program):
    """Returns the beginning of a command that starts `program` on two hosts."""
    return [os.path.join(ROOT, "tests/netcluster/run"), "--hosts=2", "--rate=%dmbit" % mbit,
            "--program=" + program, "--"]


def starling(config, start):
    """Trains the arms of a config; returns {arm: summary}."""
    with tempfile.TemporaryDirectory() as folder:
        path, runs = os.path.join(folder, "config.textproto"), os.path.join(folder, "runs")
        with open(path, "w", encoding="utf-8") as file:
            file.write(config)
        run(start + ["train", "--config=" + path, "--run_dir=" + runs] + ONLY_STEPS)
        found = {}
        for arm in os.listdir(runs):
            summary = os.path.join(runs, arm, "summary.json")
            if os.path.exists(summary):
                with open(summary, encoding="utf-8") as file:
                    found[arm] = json.load(file)
        return found


def step_ms(summary):
    return summary["step_ms"]["p50"]


def pytorch(start):
    """Runs torch_worker.py; returns {loop: ms per step} and {loop: last loss}."""
    lines = [json.loads(line) for line in run(start).splitlines() if line.startswith("{")]
    return [{line["loop"]: line[key] for line in lines} for key in ("ms", "loss")]


def wrong_losses(net, losses):
    """Says where a script's loss is not its peer's, or does not show that the workers exchanged."""
    problems = []
    for algorithm, peers in PEERS.items():
        loop = "%s %s in a script" % (net, algorithm)
        ours = losses[loop]
        if math.isclose(ours, losses[net + " plain"], rel_tol=LOSS_TOLERANCE):
            problems.append("%s has the loss of training alone, %g" % (loop, ours))
        for peer in peers:
            theirs = losses.get("%s %s" % (net, peer))
            if theirs is not None and not math.isclose(ours, theirs, rel_tol=LOSS_TOLERANCE):
                problems.append("%s has the loss %g, and %s %g" % (loop, ours, peer, theirs))
    return problems


def ratio(ours, theirs):
    """Formats the ratio of two medians, and marks it if the difference is within the spread."""
    if not ours or not theirs:
        return "not measured"
    text = "%.2f" % (statistics.median(ours) / statistics.median(theirs))
    is_level = min(ours) <= max(theirs) and min(theirs) <= max(ours)
    return text + " (level)" if is_level else text


class Table:
    """Collects the times of several turns, and prints their medians."""

    def __init__(self, *titles):
        self._times = collections.defaultdict(list)
        self._print("ms per step", titles)

    @staticmethod
    def _print(title, cells):
        print("%-22s" % title + "".join(" %24s" % cell for cell in cells), flush=True)

    def add(self, times):
        for name, ms in times.items():
            self._times[name].append(ms)

    def show(self, title, *names):
        """Prints a row: each time with the smallest and the largest, and pairs as a ratio."""
        cells = []
        for name in names:
            if isinstance(name, tuple):
                cells.append(ratio(*(self._times[part] for part in name)))
            elif self._times[name]:
                times = self._times[name]
                cells.append("%.4g (%.4g to %.4g)" % (statistics.median(times), min(times),
                                                      max(times)))
            else:
                cells.append("not measured")
        self._print(title, cells)


def turn_on_hosts(options, mbit, backwards):
    """Runs every system once; returns {loop: ms per step} and {loop: last loss}."""
    worker = [WORKER, "hosts", options.package] + ["backwards"] * backwards
    times, losses = pytorch(on_hosts(mbit, options.python) + worker)
    for net, model in MODELS.items():
        config = "workers: 2 workers_per_node: 1" + COMMON + GOSSIP + NO_MESSAGES + model
        ours = starling(config, on_hosts(mbit, options.starling))
        times.update(("%s %s" % (net, arm), step_ms(run)) for arm, run in ours.items())
        gossip = ours["gossip"]
        bits = 8 * gossip["bytes_sent_per_worker"] / gossip["steps"]
        carrying = times[net + " sockets"] - times[net + " plain"]
        times[net + " bound"] = max(times[net + " computing"] + carrying, bits / mbit / 1e3)
    return times, losses


def show_turns(net, mbit, turns):
    print()
    table = Table("%s, %d Mbit/s" % (net, mbit), "ratio to the peer", "ratio to the tuned peer")
    prefix = net + " "
    for times, _ in turns:
        table.add(times)
    for algorithm, peers in PEERS.items():
        for peer in peers:
            table.show(peer, prefix + peer)
        for ours in (algorithm + " in a script", algorithm):
            table.show(ours, prefix + ours, *((prefix + ours, prefix + peer) for peer in peers))
    table.show("bound", prefix + "bound")
    _, losses = turns[-1]
    for loop, loss in sorted(losses.items()):
        if loop.startswith(prefix):
            print("last loss of %s: %.7g" % (loop, loss), flush=True)


def hosts(options):
    problems = set()
    for mbit in options.mbit:
        turns = [turn_on_hosts(options, mbit, turn % 2 == 1) for turn in range(options.turns)]
        for net in MODELS:
            show_turns(net, mbit, turns)
            for _, losses in turns:
                problems.update(wrong_losses(net, losses))
    if problems:
        sys.exit("\n".join(sorted(problems)))


def alone(options):
    table = Table("PyTorch", "Starling", "ratio")
    for _ in range(options.turns):
        times, _ = pytorch([options.python, WORKER, "alone"])
        for net, model in MODELS.items():
            ours = starling("workers: 1" + COMMON + model, [options.starling])
            times[net] = step_ms(ours["allreduce"])
        table.add(times)
    for net in MODELS:
        table.show(net, net + " plain", net, (net, net + " plain"))


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parts = {"hosts": hosts, "alone": alone}
    parser.add_argument("part", nargs="*", help="which parts to measure; default: all")
    parser.add_argument("--mbit", type=int, nargs="+", default=[1000, 500, 300],
                        help="rates of the emulated hosts")
    parser.add_argument("--turns", type=int, default=5, help="how often all are measured")
    parser.add_argument("--python", default=sys.executable, help="the Python that has PyTorch")
    parser.add_argument("--starling", default=os.path.join(ROOT, "bazel-bin/experiments/starling"))
    parser.add_argument("--package", type=os.path.abspath,
                        default=os.path.join(ROOT, "bazel-bin/python"),
                        help="where --python finds `import starling`, unless it is installed")
    options = parser.parse_args()
    unknown = set(options.part) - set(parts)
    if unknown:
        parser.error("there is no part %s; there are %s" % (", ".join(unknown), ", ".join(parts)))
    for part in options.part or parts:
        parts[part](options)


if __name__ == "__main__":
    main()
