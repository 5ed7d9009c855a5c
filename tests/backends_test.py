"""The same config on threads and in processes: one digest each, whatever is exchanged how."""

import itertools
import os
import socket
import subprocess
import unittest

from tests import starling
from tools.test_sample import pairwise

ALGORITHMS = {
    "allreduce": ["--set=algorithm.name=allreduce"],
    "gossip AWC": ["--set=algorithm={name:\"gossip\" config{order: AWC}}"],
    "gossip ATC": ["--set=algorithm={name:\"gossip\" config{order: ATC}}"],
    "gradient_tracking": ["--set=algorithm.name=gradient_tracking"],
    "sgp": ["--set=algorithm.name=sgp"],
}

CONFIG = """
name: "bowl"
topology { name: "ring" }
optimizer { name: "adam" config { lr: 0.01 } }
model { name: "quadratic" config { dimension: 700 tensors: 5 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 12 consensus_every_steps: 5 }
"""

MPIRUN = ["mpirun", "--allow-run-as-root", "--oversubscribe", "--bind-to", "none"]


def switches(overlap, bucket_mb):
    return ["--set=mixing.overlap=%s" % str(overlap).lower(),
            "--set=train.bucket_mb=%g" % bucket_mb]


class BackendsTest(unittest.TestCase):
    def summary(self, processes, *flags):
        """Of a run on threads (processes 0) or on MPI."""
        config = starling.write(CONFIG)
        directory = starling.scratch() + "/run"
        command = [starling.LIGHT_BINARY, "train", "--config=" + config, "--run_dir=" + directory,
                   *flags]
        if processes:
            command = MPIRUN + ["-np", str(processes)] + command
        else:
            command.append("--set=backend.name=threads")
        ran = subprocess.run(command, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT, timeout=60, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout)
        return starling.summary(directory)

    def digest(self, processes, *flags):
        return self.summary(processes, *flags)["state_digest"]

    def test_threads_and_mpi_end_in_the_same_bits(self):
        # One tensor per bucket, overlapped: the most messages under way.
        busiest = switches(True, 1e-6)
        others = [("mpi", busiest), ("threads", switches(True, 1000)),
                  ("threads", switches(False, 1e-6)), ("threads", switches(False, 1000))]
        expected = {}
        combinations = itertools.product(ALGORITHMS, (1, 2, 3, 4, 8), others)
        for name, workers, (backend, flags) in pairwise(combinations):
            world = ALGORITHMS[name] + ["--set=workers=%d" % workers,
                                        "--set=workers_per_node=%d" % min(workers, 2)]
            with self.subTest(algorithm=name, workers=workers, backend=backend, flags=flags):
                if (name, workers) not in expected:
                    expected[name, workers] = self.digest(0, *world, *busiest)
                processes = workers if backend == "mpi" else 0
                self.assertEqual(self.digest(processes, *world, *flags), expected[name, workers])

    def test_threads_and_tcp_end_in_the_same_bits(self):
        flags = ["--set=workers=4", "--set=workers_per_node=2", *switches(True, 1e-6)]
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        directory = starling.scratch() + "/run"
        command = [starling.LIGHT_BINARY, "train", "--config=" + starling.write(CONFIG),
                   "--run_dir=" + directory, "--set=backend.name=tcp", *flags]
        # What torchrun would set.
        running = [subprocess.Popen(
            command, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, env=dict(
                os.environ, RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE="4",
                MASTER_ADDR="127.0.0.1", MASTER_PORT=str(port))) for rank in range(4)]
        for process in running:
            said = process.communicate(timeout=60)[0]
            self.assertEqual(process.returncode, 0, said)
        self.assertEqual(starling.summary(directory)["state_digest"], self.digest(0, *flags))

    def test_every_switch_on_mpi(self):
        world = ["--set=workers=4", "--set=workers_per_node=2"]
        expected = {name: self.digest(0, *flags, *world) for name, flags in ALGORITHMS.items()}
        combinations = itertools.product(ALGORITHMS, (True, False), (1e-6, 1000))
        for name, overlap, bucket in pairwise(combinations):
            with self.subTest(algorithm=name, overlap=overlap, bucket=bucket):
                digest = self.digest(4, *ALGORITHMS[name], *world, *switches(overlap, bucket))
                self.assertEqual(digest, expected[name])

    def test_compare_starts_processes(self):
        config = starling.write(CONFIG)
        result = starling.run("compare", "--config=" + config, "--steps=10", "--np=2",
                              "--run_dir=" + starling.scratch() + "/run",
                              binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("predict measured", result.out)

    def test_workers_leave_and_return_on_mpi(self):
        faults = ["--set=faults={leave {worker: 3 at_step: 4 return_at_step: 9}"
                  " leave {worker: 1 at_step: 6}}"]
        for name, algorithm in ALGORITHMS.items():
            world = algorithm + faults + ["--set=workers=4", "--set=workers_per_node=2"]
            with self.subTest(algorithm=name):
                threads = self.digest(0, *world, "--cores=1")
                self.assertEqual(self.digest(0, *world, "--cores=2"), threads)
                self.assertEqual(self.digest(4, *world), threads)

    def test_compressed_messages_on_every_backend(self):
        sim = "--set=backend={name: 'sim' config {cluster: 'laptop' compute_ms: 1}}"
        for name, mixing in {
                "gossip": "{compressor {name: 'top_k' config {fraction: 0.2}} gamma: 0.2 rounds: 2}",
                "sgp": "{compressor {name: 'quantize' config {bits: 4}} every_steps: 2}",
                "diloco": "{compressor {name: 'sign'} memory: 0.9 every_steps: 3}",
                "allreduce": "{compressor {name: 'quantize' config {rounding: STOCHASTIC}} memory: 0}",
        }.items():
            flags = ["--set=algorithm.name=" + name, "--set=mixing=" + mixing, "--set=workers=4",
                     "--set=workers_per_node=2"]
            with self.subTest(algorithm=name):
                threads = self.digest(0, *flags)
                self.assertEqual(self.digest(4, *flags), threads)
                self.assertEqual(self.digest(0, *flags, sim), threads)

    def test_groups_and_narrow_values(self):
        world = ["--set=workers=8", "--set=workers_per_node=2",
                 "--set=topology.name=alternating_exp_ring"]
        for precision in ("SAME", "BF16"):
            flags = world + ["--set=mixing.precision=" + precision]
            with self.subTest(precision=precision):
                self.assertEqual(self.digest(8, *flags), self.digest(0, *flags))

    def test_sums_of_mpis_own_agree_up_to_rounding(self):
        native = "--set=backend={name:\"mpi\" config{all_reduce: NATIVE}}"
        for name, world in {"allreduce": ALGORITHMS["allreduce"],
                            "groups": ["--set=topology.name=alternating_exp_ring"]}.items():
            with self.subTest(name):
                flags = world + ["--set=workers=4", "--set=workers_per_node=2"]
                ours, mpis = self.summary(4, *flags), self.summary(4, *flags, native)
                self.assertLess(abs(mpis["eval_loss"] - ours["eval_loss"]),
                                1e-5 * ours["eval_loss"])

    def test_np_starts_the_processes(self):
        config = starling.write(CONFIG)
        directory = starling.scratch() + "/run"
        result = starling.run("train", "--config=" + config, "--run_dir", directory, "--np=2",
                              binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(starling.summary(directory)["state_digest"],
                         self.digest(0, "--set=workers=2"))

    def test_worlds_that_do_not_fit_are_refused(self):
        config = starling.write(CONFIG + "workers: 3\n")
        directory = starling.scratch() + "/run"
        command = MPIRUN + ["-np", "2", starling.LIGHT_BINARY, "train", "--config=" + config,
                            "--run_dir=" + directory]
        ran = subprocess.run(command, text=True, capture_output=True, timeout=60, check=False)
        self.assertNotEqual(ran.returncode, 0)
        self.assertIn("the config has 3 workers, but 2 processes were started", ran.stderr)
        self.assertEqual(ran.stderr.count("the config has 3 workers"), 1, "one process speaks")

        ran = subprocess.run(command + ["--set=backend.name=threads"], text=True,
                             capture_output=True, timeout=60, check=False)
        self.assertIn("trains all workers in one process, but Open MPI has started several",
                      ran.stderr)


if __name__ == "__main__":
    unittest.main()
