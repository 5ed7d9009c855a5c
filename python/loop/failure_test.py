"""A dead or slow peer ends in an exception that names it, in every other worker."""

import os
import signal
import time
import unittest

import starling
import torch
import torch.distributed as dist
import workers
from workers import net, on, own_sgd, train


class FailureTest(unittest.TestCase):
    def lose_worker_2(self, method, how, words):
        def work():
            model = net()
            timeout = 30 if how == signal.SIGKILL else 2
            optimizer = starling.Optimizer(
                model, method, set=own_sgd() | {"mixing.timeout_seconds": timeout}
            )
            train(model, optimizer, range(3))
            dist.barrier()
            if dist.get_rank() == 2:
                time.sleep(0.2)
                os.kill(os.getpid(), how)
            with self.assertRaisesRegex(starling.RunError, words):
                train(model, optimizer, range(100))
            with self.assertRaisesRegex(starling.RunError, "has failed earlier.*worker 2"):
                optimizer.step()
            optimizer.close()
            self.assertTrue(workers.flat(model).isfinite().all())

        workers.run(4, work, lost=[2])

    def test_a_dead_peer_of_an_all_reduce(self):
        self.lose_worker_2("methods/allreduce", signal.SIGKILL, "connection: worker 2 is dead")

    def test_a_dead_peer_on_a_ring(self):
        self.lose_worker_2("methods/gossip", signal.SIGKILL, "connection: worker 2 is dead")

    def test_a_stopped_peer_of_an_all_reduce(self):
        self.lose_worker_2("methods/diloco", signal.SIGSTOP, ": worker 2 is dead or too slow")

    @on(2)
    def test_a_slow_peer_learns_that_it_was(self):
        model = net()
        optimizer = starling.Optimizer(
            model, "methods/sgp", set=own_sgd() | {"mixing.timeout_seconds": 2}
        )
        train(model, optimizer, range(2))
        if dist.get_rank() == 0:
            words = r"worker 0 has waited for 2 s \(mixing.timeout_seconds\): worker 1 is dead"
        else:
            words = "worker 0 had given up: this worker was too slow"
            dist.barrier()
        with self.assertRaisesRegex(starling.RunError, words):
            train(model, optimizer)
        if dist.get_rank() == 0:
            dist.barrier()

    @on(2)
    def test_an_exception_of_the_torch_optimizer_arrives_as_it_is(self):
        class Interrupted(torch.optim.SGD):
            def step(self):
                if dist.get_rank() == 1:
                    raise KeyboardInterrupt

        model = net()
        optimizer = starling.Optimizer(model, "methods/gossip", Interrupted(model.parameters(), 1))
        if dist.get_rank() == 1:
            expected = self.assertRaises(KeyboardInterrupt)
        else:
            expected = self.assertRaisesRegex(starling.RunError, "worker 1 is dead")
        with expected:
            train(model, optimizer)


if __name__ == "__main__":
    unittest.main()
