#!/usr/bin/env python3
"""How long a training step takes here with what people use today, and with Starling, in turns.

    tests/peers/compare.py                     # both parts, as root
    tests/peers/compare.py hosts --mbit=300    # one part, one rate

  hosts   two emulated hosts (tests/netcluster) with a worker each: PyTorch's DistributedDataParallel
          and Decent-DP over gloo beside Starling's allreduce and gossip over mpi. `bound` is what no
          overlap can beat. It is the larger of two times: what gossip's bytes take at this rate,
          and a step without messages, with what a step of PyTorch takes longer while bare sockets
          carry the parameters. A second table has starling.Optimizer in PyTorch's own loop, with
          torch's Adam and over gloo, from the same processes as DDP and Decent-DP
  alone   one worker without anybody to talk to: PyTorch and Starling

PyTorch is that of --python, which needs Decent-DP too: pip install torch decent-dp numpy. Each figure
is the median over the steps of a run, and then over the turns.
"""

import argparse
import collections
import json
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
    """Runs torch_worker.py; returns {loop: ms per step}."""
    lines = [json.loads(line) for line in run(start).splitlines() if line.startswith("{")]
    return {line["loop"]: line["ms"] for line in lines}


class Table:
    """Collects the times of several turns, and prints their medians."""

    def __init__(self, *titles):
        self._times = collections.defaultdict(list)
        self._columns = "%-18s" + " %20s" * len(titles)
        print(self._columns % (("ms per step",) + titles), flush=True)

    def add(self, times):
        for name, ms in times.items():
            self._times[name].append(ms)

    def show(self, title, *names):
        """Prints a row: each time with the smallest and the largest, and pairs as a ratio."""
        cells = []
        for name in names:
            if isinstance(name, tuple):
                ours, theirs = (statistics.median(self._times[part] or [float("nan")])
                                for part in name)
                cells.append("%.2f" % (ours / theirs))
            elif self._times[name]:
                times = self._times[name]
                cells.append("%.4g (%.4g to %.4g)" % (statistics.median(times), min(times),
                                                      max(times)))
            else:
                cells.append("not measured")
        print(self._columns % ((title,) + tuple(cells)), flush=True)


def hosts(options):
    table = Table("DDP", "allreduce", "ratio", "Decent-DP", "gossip", "ratio", "bound", "ratio")
    loops = {}  # by row: the times of all turns
    for mbit in options.mbit:
        for _ in range(options.turns):
            times = pytorch(on_hosts(mbit, options.python) + [WORKER, "hosts", options.package])
            for net, model in MODELS.items():
                config = "workers: 2 workers_per_node: 1" + COMMON + GOSSIP + NO_MESSAGES + model
                ours = starling(config, on_hosts(mbit, options.starling))
                times.update(("%s %s" % (net, arm), step_ms(run)) for arm, run in ours.items())
                gossip = ours["gossip"]
                bits = 8 * gossip["bytes_sent_per_worker"] / gossip["steps"]
                carrying = times[net + " sockets"] - times[net + " plain"]
                times[net + " bound"] = max(times[net + " computing"] + carrying, bits / mbit / 1e3)
                loops.setdefault((net, mbit), []).append(times)
            table.add({"%d %s" % (mbit, name): ms for name, ms in times.items()})
        for net in MODELS:
            ddp, allreduce, decent, gossip, bound = (
                "%d %s %s" % (mbit, net, name)
                for name in ("DDP", "allreduce", "Decent-DP", "gossip", "bound"))
            table.show("%s, %d Mbit/s" % (net, mbit), ddp, allreduce, (allreduce, ddp), decent,
                       gossip, (gossip, decent), bound, (gossip, bound))
    print()
    table = Table("own loop: allreduce", "ratio to DDP", "own loop: gossip", "ratio to Decent-DP",
                  "ratio to DDP")
    for (net, mbit), turns in loops.items():
        for times in turns:
            table.add({"%d %s" % (mbit, name): ms for name, ms in times.items()
                       if name.startswith(net)})
        ddp, decent, allreduce, gossip = (
            "%d %s %s" % (mbit, net, name)
            for name in ("DDP", "Decent-DP", "loop-allreduce", "loop-gossip"))
        table.show("%s, %d Mbit/s" % (net, mbit), allreduce, (allreduce, ddp), gossip,
                   (gossip, decent), (gossip, ddp))


def alone(options):
    table = Table("PyTorch", "Starling", "ratio")
    for _ in range(options.turns):
        times = pytorch([options.python, WORKER, "alone"])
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
    parser.add_argument("--turns", type=int, default=3, help="how often all are measured")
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
