"""group="node" in each of the four frameworks, on two nodes of two processes."""

import os
import unittest

import apis  # noqa: F401 (It finds `workers`.)
import torch
import torch.distributed as dist
from framework_jobs import BATCH, EVALUATES, EVERY, PER_STEP, Job, Model
from workers import assert_same, mean, on

STEPS = 8


def job(disk="disk", total=STEPS, **more):
    os.environ["LOCAL_WORLD_SIZE"] = "2"
    return Job(disk, total, {"group": "node"}, examples=32, shuffle=False, **more)


def local_sgd_between_nodes(batches):
    """Returns the weights that plain PyTorch gets from this process's batches, by step."""
    model = Model()
    for step in range(STEPS):
        for batch in batches[step]:
            (model(torch.tensor(batch))["loss"] / PER_STEP).backward()
        by_node = [mean(model.w.grad, ranks) for ranks in ([0, 1], [2, 3])]
        model.w.grad = by_node[dist.get_rank() // 2]
        model.sgd.step()
        model.sgd.zero_grad()
        model.schedule.step()
        if (step + 1) % EVERY == 0:
            model.w.data = mean(model.w.data)
    return mean(model.w.data)


class FrameworksTest(unittest.TestCase):
    def check(self, framework):
        end = job().run(framework)
        self.assertEqual([*map(len, end["batches"][0])], [BATCH] * PER_STEP)
        assert_same(end["w"], local_sgd_between_nodes(end["batches"]), 1e-6)

    @on(4)
    def test_trainer(self):
        self.check("trainer")

    @on(4)
    def test_lightning(self):
        self.check("lightning")

    @on(4)
    def test_accelerate(self):
        self.check("accelerate")

    @on(4)
    def test_fabric(self):
        self.check("fabric")


class TrainerTest(unittest.TestCase):
    @on(4)
    def test_it_resumes_exactly_between_two_outer_steps(self):
        whole = job("whole").run("trainer")
        job(total=EVALUATES).run("trainer")
        resumed = job().run("trainer")
        self.assertEqual(min(resumed["batches"]), EVALUATES)
        assert_same(resumed["w"], whole["w"], 0)

    @on(4)
    def test_it_ends_with_the_best_model(self):
        end = job(metric=float).run("trainer")
        assert_same(end["w"], end["evaluated"][EVALUATES], 0)


if __name__ == "__main__":
    unittest.main()
