"""Training over NCCL ends in the bits of backend `threads`, whatever is mixed how. Each worker is a
process with the host as its card, and sockets stand in for NCCL."""

import concurrent.futures
import os
import socket
import unittest

from tests import starling

BINARY = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"], "tests", "gpu",
                      "starling_on_host_card")
WORKERS = 4
NCCL = '--set=backend={name: "nccl" config {deterministic: true}}'
ON_CARD = '--set=backend={name: "threads" config {device: "cuda:0"}}'

PLANS = {
    "allreduce in small buckets": ["--set=algorithm.name=allreduce", "--set=train.bucket_mb=0.001"],
    "stale gossip in F16": ['--set=algorithm={name: "gossip" config {order: AWC}}',
                            "--set=mixing.staleness=2", "--set=mixing.gamma=0.5",
                            "--set=mixing.precision=F16"],
    "gossip over edges one way": ["--set=algorithm.name=sgp", "--set=topology.name=exponential"],
    "gradient_tracking": ["--set=algorithm.name=gradient_tracking", "--set=topology.name=ring",
                          '--set=optimizer={name: "sgd" config {lr: 0.05}}'],
    "ist": ["--set=algorithm.name=ist", "--set=mixing.every_steps=2"],
    "leaving and returning": ["--set=faults={leave {worker: 2 at_step: 3 return_at_step: 5}}"],
    # The first stage has four batches under way, and the others ask for theirs ahead of time.
    "four stages": ["--set=pipeline.stages=4", "--set=train.micro_batches=8"],
    "four stages without flushes": ["--set=pipeline={stages: 4 flush_every_steps: 4}",
                                    "--set=train.micro_batches=2"],
    "two stages with micro-batches": ["--set=pipeline.stages=2", "--set=train.micro_batches=4"],
    "activations in 16 bits": ["--set=pipeline={stages: 4 precision: F16}",
                               "--set=train.micro_batches=4"],
    "gossip with a compressor's kernels": ["--set=mixing.compressor.name=top_k",
                                           "--set=mixing.gamma=0.5"],
    "a compressor on the CPU": ["--set=algorithm.name=allreduce", "--set=train.bucket_mb=0.001",
                                "--set=mixing.compressor.name=bins"],
    "powersgd and muon": ['--set=algorithm={name: "powersgd" config {start_step: 1}}',
                          '--set=optimizer={name: "muon"}'],
    "two stages of two replicas": ["--set=pipeline={stages: 2 flush_every_steps: 4}"],
}


def environments():
    """Returns what torchrun tells each process."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    return [{"RANK": str(rank), "WORLD_SIZE": str(WORKERS), "LOCAL_RANK": str(rank),
             "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": str(port)} for rank in range(WORKERS)]


class NcclTrainingTest(unittest.TestCase):
    def train(self, *flags, worlds=({},)):
        """Trains in one process for each environment, and returns the run's summary."""
        directory = os.path.join(starling.scratch(), "run")
        command = ["train", "--config=" + starling.write(starling.CONFIG), "--run_dir=" + directory,
                   "--set=workers=%d" % WORKERS, "--set=workers_per_node=2",
                   "--set=model.config.hidden=[16, 12, 8]", "--set=train.max_steps=8", *flags]
        with concurrent.futures.ThreadPoolExecutor(len(worlds)) as processes:
            results = list(processes.map(
                lambda world: starling.run(*command, binary=BINARY, env=world), worlds))
        for result in results:
            self.assertEqual(result.code, 0, result.err)
        return starling.summary(directory)

    def test_has_the_bits_of_threads(self):
        for name, flags in PLANS.items():
            with self.subTest(name):
                threads = self.train(*flags)
                nccl = self.train(*flags, NCCL, worlds=environments())
                for key in ("state_digest", "eval_loss"):
                    self.assertEqual(nccl.get(key), threads.get(key), key)
                # A GPU reduces in another order than the CPU, so the distance has a GPU's bits.
                on_gpu = self.train(*flags, ON_CARD)
                for key in ("state_digest", "consensus_distance"):
                    self.assertEqual(nccl.get(key), on_gpu.get(key), key)

    def test_ad_psgd_is_refused(self):
        result = starling.run("train", "--config=" + starling.write(starling.CONFIG),
                              "--set=algorithm.name=ad_psgd", "--set=backend.name=nccl",
                              binary=BINARY)
        self.assertNotEqual(result.code, 0)
        self.assertIn('backend is "nccl", whose GPUs wait for each other; algorithm "ad_psgd" never '
                      "waits", result.err)


if __name__ == "__main__":
    unittest.main()
