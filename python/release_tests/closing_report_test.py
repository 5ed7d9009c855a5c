"""The figures of metrics() and of the report at a run's end, for each kind of method."""

import contextlib
import io
import itertools
import time
import unittest
from unittest import mock

import starling
import torch
import torch.distributed as dist
from site_jobs import sites
from staged_jobs import on_nodes_of, replaying, started
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import allreduce_hook
from workers import flat, net, on, train

GOSSIP = {"algorithm": "gossip", "topology": "complete"}


def trained(method, steps=6, **options):
    model = starling.DataParallel(net(), method=method, **options)
    train(model, torch.optim.SGD(model.parameters(), 0.1), range(steps))
    return model


def report_of(model):
    with contextlib.redirect_stderr(io.StringIO()) as printed:
        model.close()
    return printed.getvalue()


def model_bytes(model):
    return sum(parameter.nbytes for parameter in model.parameters())


class ClosingReportTest(unittest.TestCase):
    @on(2)
    def test_every_method_reports_in_the_first_process(self):
        on_nodes_of(1)
        for method in "auto", "allreduce", "quantized_allreduce", "local_sgd", GOSSIP:
            with self.subTest(method):
                settings = {"mixing.every_steps": 2} if method == "local_sgd" else None
                model = trained(method, set=settings)
                model.average()
                metrics = model.metrics()
                self.assertGreater(metrics["step_seconds"], 0)
                self.assertGreater(metrics["waiting_seconds"], 0)
                self.assertLess(metrics["training_share"], 1)
                self.assertGreater(metrics["bytes_between_nodes"], 0)
                words = "A step has taken .* waited .* per step to other nodes. .*models?"
                self.assertRegex(report_of(model), words if dist.get_rank() == 0 else "^$")
                self.assertEqual(report_of(model), "")

    @on(2)
    def test_one_argument_silences_it(self):
        for api in "DataParallel", "Optimizer":
            loop = started(api, closing_report=False)
            train(loop.model, loop.optimizer, range(3))
            self.assertIn("step_seconds", loop.api.metrics())
            self.assertEqual(report_of(loop.api), "")

    @on(4)
    def test_bytes_inside_a_node_do_not_count(self):
        ring = {"algorithm": "gossip", "topology": "ring"}
        for processes, neighbours_elsewhere in (4, 0), (2, 1), (1, 2):
            on_nodes_of(processes)
            model = trained(ring)
            each_message = model.bytes_sent / 6 / 2
            self.assertGreaterEqual(each_message, model_bytes(model))
            expected = 5 * neighbours_elsewhere * each_message
            self.assertEqual(model.metrics()["bytes_between_nodes"], expected)
            model.average()
            model.close()

    @on(2)
    def test_the_distance_is_that_to_the_average(self):
        model = trained(GOSSIP)
        self.assertNotIn("distance_to_average", model.metrics())
        own = flat(model).clone()
        model.average()
        expected = float((own - flat(model)).norm() / flat(model).norm())
        self.assertGreater(expected, 0)
        self.assertAlmostEqual(model.metrics()["distance_to_average"], expected, places=12)
        self.assertEqual(trained("auto").metrics()["distance_to_average"], 0)
        after_outer_step = trained("diloco", set={"mixing.every_steps": 3})
        after_outer_step.average()
        self.assertEqual(after_outer_step.metrics()["distance_to_average"], 0)

    @on(2)
    def test_times_are_those_of_the_steps_after_the_first(self):
        model = starling.DataParallel(net(), method="allreduce")
        tensors = list(model.parameters())
        optimizers = [torch.optim.SGD(part, 0.1) for part in (tensors[:2], tensors[2:])]
        now = 0.0
        with mock.patch.object(time, "perf_counter", lambda: now):
            for seconds in 100, 2, 4:
                now += seconds
                model(torch.ones(1, 5, dtype=torch.float64)).sum().backward()
                for optimizer in optimizers:
                    optimizer.step()
            now += 50
            metrics = model.metrics()
        self.assertEqual((metrics["step_seconds"], metrics["training_share"]), (3, 1))

    @on(2)
    def test_the_figures_span_the_change_to_local_steps(self):
        on_nodes_of(1)
        loop = started("DataParallel", **replaying())
        sent = []
        for step in range(12):
            train(loop.model, loop.optimizer, range(step, step + 1))
            sent.append(loop.api.metrics().get("bytes_between_nodes", 0))
        self.assertTrue(all(a <= b for a, b in itertools.pairwise(sent)), sent)
        self.assertLess(sent[4], sent[-1])
        loop.api.average()
        self.assertGreater(loop.api.metrics()["distance_to_average"], 0)

    @on(2)
    def test_what_a_hook_of_the_script_sends_is_unknown(self):
        model = starling.DataParallel(net(), method="auto")
        model.register_comm_hook(None, allreduce_hook)
        train(model, torch.optim.SGD(model.parameters(), 0.1), range(3))
        self.assertIn("step_seconds", model.metrics())
        self.assertNotIn("training_share", model.metrics())
        self.assertNotIn("waited", report_of(model))

    def test_each_site_reports(self):
        def work(site):
            settings = {"mixing.every_steps": 2, "min_workers": 2}
            folder = run.folder(site)
            model = starling.DataParallel(net(), method="diloco", site=folder, set=settings)
            train(model, torch.optim.SGD(model.parameters(), 0.1), model.steps(6))
            self.assertRegex(report_of(model), f"in site {site}. .* per step to other sites")

        with sites(2) as run:
            for site in 0, 1:
                run.start(str(site), 1, lambda site=site: work(site))
            for site in 0, 1:
                run.results(str(site))


if __name__ == "__main__":
    unittest.main()
