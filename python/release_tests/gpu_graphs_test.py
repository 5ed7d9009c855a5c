"""CUDA graphs, which the emulator replays on the addresses of their capture."""

import os
import threading
import unittest
from unittest import mock

import gpus  # noqa: F401

# isort: split
import starling
import torch
import torch.distributed as dist
from apis import told
from staged_jobs import flat_gradient, printed
from starling._comm._stream_timeouts import StreamTimeoutMonitor
from torch.nn.parallel import DistributedDataParallel
from workers import assert_same, loss, net, on, train

DILOCO = "methods/diloco"


def capturing():
    return torch.cuda.graph(torch.cuda.CUDAGraph())


def mark_as_graphed(module):
    """torch.cuda.make_graphed_callables replaces the forward of the instance."""

    def forward(*arguments):
        return type(module).forward(module, *arguments)

    forward.__module__ = torch.cuda.make_graphed_callables.__module__
    module.forward = forward


def make_graphed(module):
    torch.cuda.make_graphed_callables(module, (torch.ones(6, 5, dtype=torch.float64).cuda(),))


def batch_of_rank():
    return torch.full((6, 5), 1.0 + dist.get_rank(), dtype=torch.float64).cuda()


def capture_step(model, optimizer, stream=None):
    """Returns a function that replays a whole step, and one that makes the same step eagerly."""
    batch = batch_of_rank()

    def step():
        optimizer.zero_grad(set_to_none=False)
        model(batch).square().mean().backward()
        optimizer.step()

    graph = torch.cuda.CUDAGraph()
    torch.cuda.synchronize()
    with torch.cuda.graph(graph, stream=stream):
        step()
    return graph.replay, step


def started(module, method, **options):
    model = starling.DataParallel(module, method=method, **options)
    optimizer = torch.optim.SGD(model.parameters(), 0.01)
    train(model, optimizer, range(2))
    return model, optimizer


class CapturedStepTest(unittest.TestCase):
    @on(2)
    def test_it_is_refused_where_the_host_decides_what_a_step_exchanges(self):
        methods = [("methods/gossip", {}), ("methods/qsgd", {}), ("methods/diloco", {})]
        for method, options in *methods, ("auto", {}), ("auto", {"group": "process"}):
            model, optimizer = started(net(), method, **options)
            loss(model, 2).backward()
            with capturing(), self.assertRaisesRegex(starling.RunError, "CUDA graph"):
                optimizer.step()
            optimizer.step()  # The refusal has lost nothing.

    @on(2)
    def test_replays_of_all_reduce_equal_its_eager_steps(self):
        models = []
        for replays in True, False:
            with torch.cuda.stream(stream := torch.cuda.Stream()):  # as DDP demands
                model, optimizer = started(net(), "methods/allreduce")
                train(model, optimizer, range(11))
            with told(None):
                replay, step = capture_step(model, optimizer, stream)
            for _ in range(3):
                (replay if replays else step)()
            model.close()  # It waits for the timed exchanges, among which no captured one may be.
            models.append(model)
        assert_same(*models, 0)

    @on(2)
    def test_the_thread_that_times_exchanges_may_ask_for_events_during_a_capture(self):
        event, answered = torch.cuda.current_stream().record_event(), threading.Event()
        oldest = StreamTimeoutMonitor._oldest

        def ask(monitor):
            event.query()
            answered.set()
            return oldest(monitor)

        model, _ = started(net(), DILOCO)
        with capturing(), mock.patch.object(StreamTimeoutMonitor, "_oldest", ask):
            self.assertTrue(answered.wait(30))
        model.close()


class CapturedHookTest(unittest.TestCase):
    @on(2)
    def test_a_captured_pass_is_exact_and_says_so_once(self):
        stream = torch.cuda.Stream()  # DDP must be built on the stream that captures it.
        torch.cuda.set_stream(stream)
        for bits in 4, "auto":
            model = DistributedDataParallel(net())
            starling.register_quantized_hook(model, bits)
            optimizer = torch.optim.SGD(model.parameters(), 0)
            train(model, optimizer, range(12))  # DDP times its first ten passes.
            with printed() as text:
                replay, step = capture_step(model, optimizer, stream)
                replay()
                replayed = flat_gradient(model)
                step()
            self.assertEqual(text.getvalue().count("a CUDA graph captures"), 1)
            assert_same(flat_gradient(model), replayed, 0)
            plain = DistributedDataParallel(net())
            plain(batch_of_rank()).square().mean().backward()
            assert_same(flat_gradient(plain), replayed, 0)


class GraphedModuleTest(unittest.TestCase):
    @on(2)
    def test_it_is_refused_in_place_of_its_first_replay_after_the_weights_have_moved(self):
        module = net()
        make_graphed(module[0])
        with self.assertRaisesRegex(starling.RunError, "module 0 is a CUDA graph"):
            started(module, DILOCO)

    @on(2)
    def test_one_that_is_graphed_in_the_other_mode_trains_until_that_mode_runs(self):
        module = net().eval()
        make_graphed(module[0])
        model, _ = started(module.train(), DILOCO)
        assert_same(model, started(net(), DILOCO)[0], 0)
        with self.assertRaisesRegex(starling.RunError, "module 0 is a CUDA graph"):
            loss(model.eval(), 2)

    @on(1)
    def test_one_that_is_graphed_in_both_modes_is_refused_in_both(self):
        module = net()
        for mode in True, False:
            make_graphed(module[0].train(mode))
        model = starling.DataParallel(module, method=DILOCO)
        for mode in True, False:
            with self.assertRaisesRegex(starling.RunError, "module 0 is a CUDA graph"):
                loss(model.train(mode), 0)

    @on(2)
    def test_one_whose_replay_cannot_be_found_is_refused_before_its_weights_move(self):
        module = net()
        mark_as_graphed(module[0])
        addresses = [parameter.data_ptr() for parameter in module.parameters()]
        with self.assertRaisesRegex(starling.Error, "module 0 is a CUDA graph"):
            started(module, DILOCO)
        self.assertEqual([p.data_ptr() for p in module.parameters()], addresses)

    @on(2)
    def test_one_that_is_graphed_later_trains_as_it_does_without_a_graph(self):
        models = []
        for is_graphed in True, False:
            module = net()
            model = starling.DataParallel(module, method=DILOCO)
            optimizer = torch.optim.SGD(model.parameters(), 0.01)
            if is_graphed:
                make_graphed(module[0])
            train(model, optimizer, range(12))
            model.average()
            models.append(model)
        assert_same(*models, 0)

    @on(2)
    def test_under_auto_one_is_graphed_before_wrapping_as_under_ddp(self):
        os.environ["LOCAL_WORLD_SIZE"] = "1"  # Between nodes the weights would move.
        module = net()
        make_graphed(module[0])
        assert_same(started(module, "auto")[0], started(net(), "auto")[0], 0)


if __name__ == "__main__":
    unittest.main()
