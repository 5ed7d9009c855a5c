"""CUDA graphs. The emulator records none, so these tests set the marks that torch leaves."""

import unittest
import warnings
from unittest import mock

import gpus  # noqa: F401

# isort: split
import starling
import torch
from apis import told
from workers import assert_same, loss, net, on, train


def capturing():
    return mock.patch("torch.cuda.is_current_stream_capturing", return_value=True)


def mark_as_graphed(module):
    """torch.cuda.make_graphed_callables replaces the forward of the instance."""

    def forward(*arguments):
        return type(module).forward(module, *arguments)

    forward.__module__ = torch.cuda.make_graphed_callables.__module__
    module.forward = forward


def graph_without_recording(module):
    """Runs torch's make_graphed_callables, and returns a mock that counts the graphs' replays."""
    sample = torch.ones(6, 5, dtype=torch.float64, device="cuda")
    with (
        mock.patch("torch.cuda.CUDAGraph") as graph_class,
        mock.patch("torch.cuda.graph"),
    ):
        torch.cuda.make_graphed_callables(module, (sample,))
    return graph_class.return_value.replay


def started(module, method, **options):
    model = starling.DataParallel(module, method=method, **options)
    optimizer = torch.optim.SGD(model.parameters(), 0.01)
    train(model, optimizer, range(2))
    return model, optimizer


class CapturedStepTest(unittest.TestCase):
    @on(2)
    def test_it_is_refused_where_the_host_decides_what_a_step_exchanges(self):
        for method, options in ("methods/diloco", {}), ("auto", {}), ("auto", {"group": "process"}):
            model, optimizer = started(net(), method, **options)
            loss(model, 2).backward()
            with capturing(), self.assertRaisesRegex(starling.RunError, "CUDA graph"):
                optimizer.step()
            optimizer.step()  # The refusal has lost nothing.

    @on(2)
    def test_all_reduce_is_captured_in_silence_and_gossip_with_a_warning(self):
        model, optimizer = started(net(), "methods/allreduce")
        with capturing(), warnings.catch_warnings():
            warnings.simplefilter("error")
            train(model, optimizer, range(2, 3))
        model, optimizer = started(net(), "methods/gossip")
        with capturing(), told("repeat this step's peers"):
            train(model, optimizer, range(2, 3))


class GraphedModuleTest(unittest.TestCase):
    @on(2)
    def test_it_is_refused_in_place_of_its_first_replay_after_the_weights_have_moved(self):
        for method in "methods/diloco", "auto":
            module = net()
            replay = graph_without_recording(module[0])
            with self.assertRaisesRegex(starling.RunError, "module 0 is a CUDA graph"):
                started(module, method)
            replay.assert_not_called()

    @on(2)
    def test_one_that_is_graphed_in_the_other_mode_trains_until_that_mode_runs(self):
        for method in "methods/diloco", "auto":
            module = net().eval()
            replay = graph_without_recording(module[0])
            model, _ = started(module.train(), method)
            assert_same(model, started(net(), method)[0], 0)
            with self.assertRaisesRegex(starling.RunError, "module 0 is a CUDA graph"):
                loss(model.eval(), 2)
            replay.assert_not_called()

    @on(1)
    def test_one_that_is_graphed_in_both_modes_is_refused_in_both(self):
        module = net()
        replays = [graph_without_recording(module[0].train(mode)) for mode in (True, False)]
        model = starling.DataParallel(module, method="methods/diloco")
        for mode in True, False:
            with self.assertRaisesRegex(starling.RunError, "module 0 is a CUDA graph"):
                loss(model.train(mode), 0)
        for replay in replays:
            replay.assert_not_called()

    @on(2)
    def test_one_whose_replay_cannot_be_found_is_refused_before_its_weights_move(self):
        for method in "methods/diloco", "auto":
            module = net()
            mark_as_graphed(module[0])
            addresses = [parameter.data_ptr() for parameter in module.parameters()]
            with self.assertRaisesRegex(starling.Error, "module 0 is a CUDA graph"):
                started(module, method)
            self.assertEqual([p.data_ptr() for p in module.parameters()], addresses)

    @on(2)
    def test_one_that_is_graphed_later_keeps_its_addresses(self):
        for method in "methods/diloco", "auto":
            module = net()
            model = starling.DataParallel(module, method=method)
            optimizer = torch.optim.SGD(model.parameters(), 0.01)
            mark_as_graphed(module[0])
            addresses = [parameter.data_ptr() for parameter in module.parameters()]
            train(model, optimizer, range(12))
            model.average()
            self.assertEqual([p.data_ptr() for p in module.parameters()], addresses)


if __name__ == "__main__":
    unittest.main()
