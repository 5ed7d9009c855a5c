"""What a step of many small workers costs in Starling, and in a PyTorch script of one process.

    PYTHON -m tests.peers.many_workers [--workers 16 64 256] [--flower]

PYTHON has Starling installed. Each figure is processor time per worker and step. The speed of a
shared machine drifts, so Starling is stopped and continued, and the scripts run in its pauses.
`vmap` is the faster of all workers at once and of 32 at a time.
"""

import argparse
import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import torch

from tests.peers import one_process, tiny_nets

EXAMPLES, STACK, TURNS, TURN_SECONDS = 16384, 32, 6, 0.4
LOCAL_STEPS = 10  # of FedAvg


def config(net, workers):
    file = json.dumps(tiny_nets.__file__)
    return f"""
    workers: {workers}  topology {{ name: "ring" }}  algorithm {{ name: "gossip" }}
    optimizer {{ name: "sgd" config {{ lr: {one_process.LR} }} }}
    model {{ name: "python" config {{ file: {file} net: "{net}()" }} }}
    dataset {{ name: "python" config {{
      file: {file} train: "noise({EXAMPLES})" test: "noise(64)" }} }}
    train {{ local_batch_size: {one_process.BATCH} max_steps: 1000000 log_every_steps: 1
            eval_every_steps: 0 consensus_every_steps: 0 }}"""


class Training:
    """A run of Starling that never ends, and what it has used so far."""

    def __init__(self, process, folder):
        self.process, self.metrics = process, folder / "run/metrics.jsonl"

    def steps(self):
        lines = self.metrics.read_text().split("\n")[:-1] if self.metrics.exists() else []
        return json.loads(lines[-1])["step"] if lines else 0

    def after_more_than(self, steps):
        """Waits for the end of a step, and returns the steps and processor seconds until then."""
        while self.steps() <= steps:
            if self.process.poll() is not None:
                sys.exit(self.process.stderr.read())
            time.sleep(0.002)
        threads = Path(f"/proc/{self.process.pid}/task").glob("*/schedstat")
        return self.steps(), sum(int(file.read_text().split()[0]) for file in threads) / 1e9


@contextlib.contextmanager
def training(text, *flags):
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "config").write_text(text)
        command = [sys.executable, "-m", "starling", "train", f"--config={folder}/config", *flags]
        with subprocess.Popen(
            [*command, f"--run_dir={folder}/run"],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                yield Training(process, folder)
            finally:
                process.kill()


def in_turns(run, scripts):
    """Returns the processor seconds of a step of the run, and of the fastest script."""
    for script in scripts:
        script.step()
    first, began = run.after_more_than(2)
    spent = [[0.0, 0] for _ in scripts]
    for _ in range(TURNS):
        time.sleep(TURN_SECONDS)
        run.process.send_signal(signal.SIGSTOP)
        for script, sums in zip(scripts, spent, strict=True):
            start = time.process_time()
            while time.process_time() - start < TURN_SECONDS / 2:
                script.step()
                sums[1] += 1
            sums[0] += time.process_time() - start
        run.process.send_signal(signal.SIGCONT)
    last, ended = run.after_more_than(run.steps())
    return (ended - began) / (last - first), min(seconds / steps for seconds, steps in spent)


def against_scripts(options):
    data = tiny_nets.noise(EXAMPLES)
    print("microseconds        Starling    loop  ratio | batched    vmap  ratio")
    for name in options.nets:
        net = tiny_nets.NETS[name]()
        for workers in options.workers:
            chunks = {workers, min(workers, STACK)}
            rivals = {
                1: [one_process.Loop(net, data, workers)],
                STACK: [one_process.Vmap(net, data, workers, chunk) for chunk in chunks],
            }
            cells = []
            for stack, scripts in rivals.items():
                flags = [f"--set=train.workers_per_pass={stack}", f"--cores={options.cores}"]
                with training(config(name, workers), *flags) as run:
                    ours, theirs = (1e6 * seconds / workers for seconds in in_turns(run, scripts))
                cells.append(f"{ours:8.0f}{theirs:8.0f}{ours / theirs:7.2f}")
            print(f"{name:12}{workers:4}    {' |'.join(cells)}", flush=True)


def against_flower(options):
    from tests.peers import flower_fedavg

    print(f"FedAvg with {LOCAL_STEPS} local steps of mlp, seconds of wall time per round")
    for workers in options.workers:
        flags = ["--set=algorithm.name=local_sgd", f"--set=mixing.every_steps={LOCAL_STEPS}"]
        seconds = [flower_fedavg.seconds_per_round(workers, LOCAL_STEPS, options.cores)]
        for stack in (1, STACK):
            more = [f"--set=train.workers_per_pass={stack}", f"--cores={options.cores}"]
            with training(config("mlp", workers), *flags, *more) as run:
                first, began = run.after_more_than(LOCAL_STEPS)[0], time.monotonic()
                last = run.after_more_than(first + 5 * LOCAL_STEPS - 1)[0]
                seconds.append((time.monotonic() - began) / (last - first) * LOCAL_STEPS)
        print("{}: Flower {:.2f}, Starling {:.2f}, batched {:.2f}".format(workers, *seconds))


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--workers", type=int, nargs="+", default=[64])
    parser.add_argument("--nets", nargs="+", choices=tiny_nets.NETS, default=list(tiny_nets.NETS))
    parser.add_argument("--cores", type=int, default=1, help="Starling's; a script has one")
    parser.add_argument("--flower", action="store_true", help="compare with Flower instead")
    options = parser.parse_args()
    torch.set_num_threads(1)
    (against_flower if options.flower else against_scripts)(options)


if __name__ == "__main__":
    main()
