"""Training on a device gives the bits of the host, whatever is mixed how: on a pretend device, which
puts everything off until somebody must wait for it."""

import os
import unittest

from tests import starling

BINARY = os.path.join(os.path.dirname(starling.LIGHT_BINARY), "starling_on_pretend_device")

ON_DEVICE = '--set=backend={name: "threads" config {device: "cuda:0"}}'

ALGORITHMS = {
    "allreduce": ['--set=algorithm.name=allreduce'],
    "gossip AWC": ['--set=algorithm={name: "gossip" config {order: AWC}}'],
    "gossip ATC": ['--set=algorithm={name: "gossip" config {order: ATC}}'],
    "stale gossip": ['--set=algorithm={name: "gossip" config {order: AWC}}',
                     '--set=mixing.staleness=2', '--set=mixing.gamma=0.5'],
    "gossip in F16": ['--set=algorithm={name: "gossip" config {order: AWC}}',
                      '--set=mixing.precision=F16'],
    "allreduce in BF16": ['--set=algorithm.name=allreduce', '--set=mixing.precision=BF16'],
    "gradient_tracking": ['--set=algorithm.name=gradient_tracking',
                          '--set=optimizer={name: "sgd" config {lr: 0.05}}'],
    "sgp": ['--set=algorithm.name=sgp', '--set=topology.name=exponential'],
    "osgp": ['--set=algorithm={name: "osgp" config {tau: 1}}', '--set=topology.name=exponential'],
    "local_sgd": ['--set=algorithm.name=local_sgd'],
    "slowmo": ['--set=algorithm.name=slowmo', '--set=optimizer={name: "sgd" config {lr: 0.05}}'],
    "d2": ['--set=algorithm.name=d2', '--set=optimizer={name: "sgd" config {lr: 0.05}}',
           '--set=topology.name=ring', '--set=mixing.gamma=0.5'],
    "qg_dsgdm": ['--set=algorithm.name=qg_dsgdm',
                 '--set=optimizer={name: "sgd" config {lr: 0.05}}'],
    "micro-batches, clipped": ['--set=train.micro_batches=2', '--set=train.grad_clip_norm=0.5'],
    "clipped per bucket": ['--set=train.grad_clip_norm=0.5', '--set=train.grad_clip_per=BUCKET'],
    "mean clipped": ['--set=algorithm.name=allreduce', '--set=train.grad_clip_norm=0.5',
                     '--set=train.grad_clip_per=MEAN'],
    "autocast": ['--set=train.autocast=BF16'],
    "small buckets": ['--set=train.bucket_mb=0.001'],
    "no overlap": ['--set=mixing.overlap=false'],
    "leaving and returning": ['--set=faults={leave {worker: 2 at_step: 5 return_at_step: 9}}'],
}


class PretendDeviceTest(unittest.TestCase):
    def train(self, *flags, steps=12):
        """Returns the run's summary, its directory, and how often its host waited for the device."""
        waits = os.path.join(starling.scratch(), "waits")
        result, directory = starling.train(starling.CONFIG, "--set=train.max_steps=%d" % steps,
                                           "--set=train.consensus_every_steps=5", *flags,
                                           binary=BINARY, env={"STARLING_PRETEND_WAITS": waits})
        self.assertEqual(result.code, 0, result.err)
        with open(waits, encoding="utf-8") as file:
            return starling.summary(directory), directory, int(file.read())

    def assert_same(self, device, host):
        for key in ("state_digest", "eval_loss", "eval_accuracy", "consensus_distance"):
            self.assertEqual(device[key], host[key], key)

    def test_algorithms_have_the_bits_of_the_host_and_wait_for_no_step(self):
        for name, flags in ALGORITHMS.items():
            with self.subTest(name):
                host, _, _ = self.train(*flags)
                device, _, waits = self.train(ON_DEVICE, *flags)
                self.assert_same(device, host)
                # The host waits for the consensus distances of steps 5 and 10, and at the end.
                self.assertGreater(waits, 0)
                self.assertEqual(self.train(ON_DEVICE, *flags, steps=14)[2], waits)

    def test_what_goes_through_the_host_waits_for_the_device(self):
        for flags in (["--set=algorithm.name=allreduce", "--set=mixing.compressor.name=top_k"],
                      ["--set=mixing.compressor.name=sign", "--set=mixing.gamma=0.5"],
                      ['--set=algorithm={name: "powersgd" config {start_step: 1}}'],
                      ['--set=optimizer={name: "muon"}']):
            with self.subTest(flags):
                flags = [*flags, "--set=train.bucket_mb=0.001"]
                self.assert_same(self.train(ON_DEVICE, *flags)[0], self.train(*flags)[0])

    def test_muon_takes_the_librarys_product_unless_the_run_is_deterministic(self):
        muon = ['--set=optimizer={name: "muon"}', "--set=model.config.hidden=[300, 300]"]
        own = self.train(ON_DEVICE, *muon, steps=2)[0]
        library = self.train(ON_DEVICE, *muon, "--set=train.deterministic=false", steps=2)[0]
        self.assertNotEqual(library["state_digest"], own["state_digest"])
        self.assertAlmostEqual(library["eval_loss"], own["eval_loss"], places=4)

    def test_muon_on_large_matrices_says_that_determinism_is_slower(self):
        for side, flags, is_said in ((512, [ON_DEVICE], True), (500, [ON_DEVICE], False),
                                     (512, [], False),
                                     (512, [ON_DEVICE, "--set=train.deterministic=false"], False)):
            result = starling.run("train", "--config=" + starling.write(starling.CONFIG),
                                  "--dry_run", '--set=optimizer={name: "muon"}',
                                  "--set=model.config.hidden=[%d, %d]" % (side, side), *flags,
                                  binary=BINARY)
            self.assertEqual(result.code, 0, result.err)
            self.assertEqual("cuBLAS" in result.out + result.err, is_said, (side, flags))

    def test_calibrate_measures_a_device(self):
        cluster = os.path.join(starling.scratch(), "card.textproto")
        result = starling.run("calibrate", "--config=" + starling.write(starling.CONFIG),
                              "--out=" + cluster, "--set=workers=2", "--set=workers_per_node=2",
                              "--set=topology.name=ring",
                              ON_DEVICE, binary=BINARY)
        self.assertEqual(result.code, 0, result.err)
        with open(cluster, encoding="utf-8") as file:
            text = file.read()
        for part in ('name: "mlp"', "fixed_ms", "backward_share", "node_gbps"):
            self.assertIn(part, text)

    def test_a_resumed_run_goes_on_to_the_same_bits(self):
        constant = "--set=schedule.name=constant"
        whole, _, _ = self.train(constant)
        _, stopped, _ = self.train(ON_DEVICE, constant, steps=7)
        resumed, _, _ = self.train(ON_DEVICE, constant, "--resume=" + stopped)
        self.assert_same(resumed, whole)


if __name__ == "__main__":
    unittest.main()
