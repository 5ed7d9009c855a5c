"""Trainings that lose workers must go on by themselves, and what they write must repeat them.

    losses.py kills --count=N        kill -9 of random workers of `--np=4`, a tenth of them worker 0
    losses.py cluster --count=N      the same with four emulated machines (tests/netcluster; root)
    losses.py machines               a machine vanishes, a worker freezes, the network splits, and two
                                     machines do not reach each other
    losses.py curve --count=N        N losses in the quickstart, whose loss curve is compared with those
                                     of undisturbed runs with other seeds

Every run must end by itself and name who was lost. Its config, trained on threads, must end in the
same state. A kill must cost the other workers neither their process nor a step.
"""

import argparse
import json
import os
import random
import re
import shutil
import signal
import statistics
import subprocess
import sys
import time

from tests import kills, starling

# Waits instead of computing, 5 ms a step, so that four workers need no four cores.
CONFIG = """
name: "losses"
seed: 5
workers: 4
workers_per_node: 1
min_workers: 2
backend { name: "tcp" }
topology { name: "ring" }
algorithm { name: "gossip" config { order: AWC } }
optimizer { name: "adam" config { lr: 1e-3 } }
model { name: "paced" config { parameters: 10000 forward_ms: 2 backward_ms: 3 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: %d log_every_steps: 1 eval_every_steps: 0 }
mixing { timeout_seconds: 8 }
checkpoint { every_steps: 25 }
"""
QUICKSTART = """
min_workers: 4
backend { name: "tcp" }
checkpoint { every_steps: 25 }
"""
KILLS_PER_RUN = 20
PATIENCE = 60  # seconds; no loss may hold up a run for so long

TESTS = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
NETCLUSTER = os.path.join(TESTS, "netcluster", "run")


def in_cluster(*events):
    """Returns the words that start the program after them on four emulated machines. Each process
    says with which exit code it ends."""
    return [NETCLUSTER, "--hosts=4", *("--event=" + event for event in events),
            "--program=/bin/sh", "--", "-c",
            '"$@"; echo "worker $OMPI_COMM_WORLD_RANK ended with $?"', "sh"]


class Run:
    """A training of several processes, which the words `launcher` start, or else --np."""

    def __init__(self, config, launcher=(), binary=starling.LIGHT_BINARY, processes=4):
        self.directory = os.path.join(starling.scratch(), "run")
        self.binary = binary
        self.logs_every_step = "log_every_steps: 1 " in config
        command = [*launcher, binary, "train", "--run_dir=" + self.directory,
                   "--config=" + starling.write(config)]
        command += ["--np=%d" % processes] * (not launcher)
        self.log = open(os.path.join(starling.scratch(), "log"), "w+", encoding="utf-8")
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=self.log,
                                        stderr=subprocess.STDOUT)

    def said(self):
        self.log.seek(0)
        return self.log.read()

    def workers(self):
        """Returns {worker: process id} of those that are there."""
        found = {}
        for pid in kills.descendants(self.process.pid):
            try:
                with open("/proc/%d/environ" % pid, "rb") as file:
                    match = re.search(rb"(?:^|\0)STARLING_WORKER=(\d+)\0", file.read())
            except OSError:
                continue
            if match and kills.alive(pid):
                found[int(match[1])] = pid
        return found

    def wait_until(self, condition):
        """Returns False if the run ends before."""
        end = time.monotonic() + PATIENCE
        while not condition():
            if self.process.poll() is not None:
                return False
            if time.monotonic() > end:
                for pid in kills.descendants(self.process.pid):
                    os.kill(pid, signal.SIGKILL)
                raise AssertionError("%s hangs:\n%s" % (self.directory, self.said()))
            time.sleep(0.005)
        return True

    def eras(self):
        """Returns the whole lines of eras.jsonl."""
        path = os.path.join(self.directory, "eras.jsonl")
        if not os.path.exists(path):
            return []
        with open(path, encoding="utf-8") as file:
            return [json.loads(line) for line in file if line.endswith("\n")]

    def step(self):
        """Returns the step of the last whole line of metrics."""
        try:
            with open(os.path.join(self.directory, "metrics.jsonl"), "rb") as file:
                file.seek(max(0, os.fstat(file.fileno()).st_size - 4000))
                steps = re.findall(rb'"step":(\d+).*\n', file.read())
        except FileNotFoundError:
            return 0
        return int(steps[-1]) if steps else 0

    def wait_for_step(self, eras=0, workers=1):
        """Waits until there are more eras than that, and the last has so many workers and a step."""

        def has_stepped():
            new = self.eras()[eras:]
            return new and len(new[-1]["workers"]) >= workers and self.step() > new[-1]["step"]

        return self.wait_until(has_stepped)

    def finish(self, *choices):
        """Waits for the end; checks the record, which must name one choice of lost workers."""
        self.process.wait(timeout=600)
        assert self.process.returncode == 0, self.said()
        for worker, code in re.findall(r"worker (\d) ended with (\d+)", self.said()):
            assert int(code) == 0, "worker %s:\n%s" % (worker, self.said())
        summary = starling.summary(self.directory)
        assert summary["status"] == "done", summary
        assert summary["lost_workers"] in map(sorted, choices), (summary["lost_workers"], choices)
        if self.logs_every_step:
            logged = [line["step"] for line in starling.metrics(self.directory) if "train/loss" in line]
            assert logged == list(range(1, summary["steps"] + 1)), logged
        config = os.path.join(self.directory, "config.textproto")
        again = starling.run("train", "--config=" + config, "--set=backend.name=threads",
                             "--run_dir=" + self.directory + "-again", binary=self.binary, timeout=600)
        assert again.code == 0, again.err
        repeated = starling.summary(self.directory + "-again")
        assert repeated["state_digest"] == summary["state_digest"], (
            "%s ends in another state than its config on threads" % self.directory)
        self.log.close()
        shutil.rmtree(os.path.dirname(self.directory))


def kill_some(run, count, chance, processes=4):
    """Kills so many workers of a run, if it does not end before, a tenth of them worker 0. Returns
    who they were, and how long each time the run took to its next step."""
    lost, seconds = set(), []
    goes_on = run.wait_for_step(workers=processes)
    while goes_on and len(seconds) < count:
        time.sleep(chance.uniform(0, 1))
        workers = run.workers()
        worker = 0 if len(seconds) % 10 == 0 else chance.randrange(1, processes)
        if len(workers) < processes:  # the run is ending
            break
        eras, reached, began = len(run.eras()), run.step(), time.monotonic()
        os.kill(workers[worker], signal.SIGKILL)
        if not run.wait_for_step(eras):  # it may have been killed after its last step
            if any(each["worker"] == worker for era in run.eras()[eras:] for each in era["lost"]):
                lost.add(worker)
            break
        seconds.append(time.monotonic() - began)
        lost.add(worker)
        goes_on = run.wait_for_step(eras, processes)
        for other, pid in run.workers().items():
            assert other == worker or pid == workers[other], (
                "worker %d was restarted:\n%s" % (other, run.said()))
        for era in run.eras()[eras:]:
            assert era["after_step"] == era["step"] >= reached, (
                "steps up to %d are made again: %s" % (reached, era))
    return lost, seconds


def kill_workers(count, seed, launcher):
    """Kills so many workers, about 20 in a run; prints how long it took to the next step."""
    chance = random.Random(seed)
    seconds = []
    while len(seconds) < count:
        here = min(KILLS_PER_RUN, count - len(seconds))
        run = Run(CONFIG % (300 * (here + 1)), launcher)
        lost, times = kill_some(run, here, chance)
        seconds += times
        run.finish(lost)
        print("%d of %d killed; no survivor was restarted, no step was made again, and all runs "
              "ended in the state of their configs" %
              (len(seconds), count), flush=True)
    print("from a kill to the next step: median %.2f s, longest %.2f s" %
          (statistics.median(seconds), max(seconds)))


def lose_machines():
    """Nothing closes a connection here: only silence tells who is lost."""
    config = CONFIG % 6000
    Run(config, in_cluster("at 8s unplug host 2", "at 20s plug host 2")).finish([2])
    print("a machine vanished and came back: the others went on", flush=True)
    Run(config, in_cluster("at 8s freeze worker 0", "at 40s thaw worker 0")).finish([0])
    print("worker 0 froze and woke up: the others went on", flush=True)
    Run(config, in_cluster("at 8s split hosts 1,2,3 from 0")).finish([0])
    print("the network split: three of four went on, and the other one waited", flush=True)
    Run(config, in_cluster("at 8s part host 1 from host 2", "at 30s join")).finish([1], [2])
    print("two machines did not reach each other: the others went on without one of them", flush=True)


def loss_curve(directory):
    """Returns the training loss of a run, averaged over each tenth of its steps."""
    with open(os.path.join(directory, "metrics.jsonl"), encoding="utf-8") as file:
        lines = [json.loads(line) for line in file]
    losses = [line["train/loss"] for line in lines if "train/loss" in line]
    part = len(losses) // 10
    return [statistics.mean(losses[i * part:(i + 1) * part]) for i in range(10)]


def compare_curves(count, seed):
    """Kills workers of the quickstart, and compares its loss curve with those of other seeds."""
    root = os.path.dirname(TESTS)
    with open(os.path.join(root, "experiments/configs/quickstart.textproto"),
              encoding="utf-8") as file:
        config = file.read().partition("\narm {")[0]
    curves = []
    for other in range(2, 7):
        directory = os.path.join(starling.scratch(), "run")
        result = starling.run("train", "--config=" + starling.write(config), "--set=seed=%d" % other,
                              "--run_dir=" + directory, timeout=600)
        assert result.code == 0, result.err
        curves.append(loss_curve(directory))
    run = Run(config + QUICKSTART, binary=starling.BINARY, processes=8)
    lost, seconds = kill_some(run, count, random.Random(seed), processes=8)
    run.process.wait(timeout=600)
    disturbed = loss_curve(run.directory)
    run.finish(lost)
    print("%d losses; part of the run: its loss, and that of undisturbed runs with other seeds" %
          len(seconds))
    for i, loss in enumerate(disturbed):
        others = [curve[i] for curve in curves]
        print("%3d %%: %.4f, %.4f to %.4f" % (10 * (i + 1), loss, min(others), max(others)))


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("kills", "cluster", "machines", "curve"))
    parser.add_argument("--count", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    if options.what == "machines":
        lose_machines()
    elif options.what == "curve":
        compare_curves(options.count, options.seed)
    else:
        kill_workers(options.count, options.seed, in_cluster() if options.what == "cluster" else ())
    return 0


if __name__ == "__main__":
    sys.exit(main())
