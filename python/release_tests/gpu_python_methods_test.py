"""An algorithm in Python runs unchanged on emulated GPUs, and gives the CPU's result."""

import io
import sys
import unittest

import gpus

# isort: split
import starling
import torch
from guide_pages import DOCS
from workers import assert_same, flat, net, on, train

sys.path.insert(0, str(DOCS / "methods"))

import demuon
import tracking


class PushSum(starling.Algorithm):
    directed_ok = True

    def start(self, w):
        self.weight = w.weight()
        self.mix_x = w.mixer()
        self.mix_weight = w.mixer(scalar=True)

    def step(self, w):
        w.x *= self.weight
        w.update()
        self.mix_x(w.x)
        w.x /= self.mix_weight(self.weight)


class NamesNoDevice(starling.Algorithm):
    """Makes tensors and random numbers as code for the CPU does, and keeps an attribute."""

    def start(self, w):
        self.mix = w.mixer()
        self.total = torch.zeros(len(w.x), dtype=w.x.dtype)

    def begin(self, w):
        self.mix.begin(w.x)

    def step(self, w):
        self.mix.end()
        self.total += torch.randn(len(w.x), generator=w.random) * 0.1
        mask = torch.empty_like(w.x).bernoulli_(0.8, generator=w.shared_random)
        w.update(mask * w.g + self.total)


def wrapped(model, algorithm, topology="ring"):
    method = {"algorithm": algorithm, "topology": topology}
    parallel = starling.DataParallel(model, method=method)
    return parallel, torch.optim.SGD(model.parameters(), lr=0.05)


class PythonMethodsTest(unittest.TestCase):
    @on(3)
    def test_the_gpu_gives_the_result_of_the_cpu(self):
        for algorithm, topology in [
            (tracking.Tracking(), tracking.Hops()),
            (demuon.DeMuon(), "ring"),
            (PushSum(), "random_push"),
            (NamesNoDevice(), "ring"),
            (starling.methods.Median(), "ring"),
            (starling.methods.Scaffold(examples=[1, 2, 3]), None),
        ]:
            results = []
            for model in net().cpu(), net():
                parallel, optimizer = wrapped(model, algorithm, topology)
                train(parallel, optimizer, range(5))
                own = flat(model)
                parallel.average()
                results.append(torch.cat([own, flat(model)]))
                parallel.close()
            self.assertTrue(results[1].is_cuda)
            assert_same(*results, 1e-10)

    @on(2)
    def test_a_step_copies_nothing_through_the_host(self):
        for algorithm in tracking.Tracking(), demuon.DeMuon(), PushSum():
            parallel, optimizer = wrapped(net(), algorithm)
            train(parallel, optimizer, range(5))
            before = gpus.counts()
            optimizer.step()
            during = gpus.counts() - before
            self.assertGreater(during["nccl_kernels"], 0, algorithm)
            self.assertEqual((during["copied_bytes"], during["host_waits"]), (0, 0), algorithm)
            parallel.close()

    @on(2)
    def test_states_and_attributes_resume(self):
        for algorithm in tracking.Tracking(), NamesNoDevice():
            whole = net()
            parallel, optimizer = wrapped(whole, algorithm)
            train(parallel, optimizer, range(4))
            file = io.BytesIO()
            torch.save([whole.state_dict(), optimizer.state_dict()], file)
            train(parallel, optimizer, range(4, 7)).average()
            parallel.close()

            resumed = net(seed=1)
            parallel, optimizer = wrapped(resumed, algorithm)
            weights, state = torch.load(io.BytesIO(file.getvalue()))
            resumed.load_state_dict(weights)
            optimizer.load_state_dict(state)
            train(parallel, optimizer, range(4, 7)).average()
            parallel.close()
            assert_same(resumed, whole, 0)


if __name__ == "__main__":
    unittest.main()
