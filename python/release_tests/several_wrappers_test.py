"""Several wrappers with the same site= in one process."""

import functools
import gc
import os
import unittest

import starling
import torch
from apis import APIS, adamw, wrap
from site_jobs import sites
from starling._loop._site_handle import SiteHandle
from torch import nn
from workers import loss, net, train

ADVICE = "a site has one model. Put the modules into one nn.ModuleDict"


def at_both_sites(test):
    def run_there(self):
        with sites(2) as run:
            for site in 0, 1:
                settings = {"min_workers": 2, "mixing.every_steps": 2}
                options = {"site": run.folder(site), "set": settings}
                run.start(str(site), 1, functools.partial(test, self, options))
            for site in 0, 1:
                run.results(str(site))

    return run_there


def started(api, options):
    model = net()
    return wrap(api, model, adamw(model), "diloco", **options)


def finish(loop):
    train(loop.model, loop.optimizer, loop.api.steps(4))
    loop.api.average()


class SeveralWrappersTest(unittest.TestCase):
    @at_both_sites
    def test_a_second_one_that_trains_is_refused(self, options):
        actor = started("DataParallel", options)
        critic = started("DataParallel", options | {"site": os.path.abspath(options["site"])})
        for step in actor.api.steps(2):
            train(actor.model, actor.optimizer, [step])
            with self.assertRaisesRegex(starling.ConfigError, ADVICE):
                train(critic.model, critic.optimizer, [step])
        with self.assertRaisesRegex(starling.ConfigError, ADVICE):
            started("Optimizer", options)

    @at_both_sites
    def test_one_optimizer_may_train_two_beside_a_teacher(self, options):
        wrapped = functools.partial(starling.DataParallel, method="methods/diloco", **options)
        teacher = wrapped(net(1))
        student = nn.Sequential(wrapped(net()), wrapped(nn.Linear(3, 3).double()))
        optimizer = adamw(student)
        for step in student[0].steps(4):
            with torch.no_grad():
                target = loss(teacher, step)
            (loss(student, step) - target).square().backward()
            optimizer.step()
        student[0].average()

    @at_both_sites
    def test_one_may_follow_another_that_was_closed_or_dropped(self, options):
        for api in APIS:
            closed = started(api, options | {"run_name": f"closed {api}"})
            finish(closed)
            closed.api.close()
            finish(started(api, options | {"run_name": f"dropped {api}"}))
            gc.collect()
        finish(started("DataParallel", options))

    @at_both_sites
    def test_or_one_that_a_framework_keeps_after_it_has_left_the_run(self, options):
        kept = started("DataParallel", options | {"run_name": "kept"})
        finish(kept)
        SiteHandle(kept.api).leave(wait=True)
        finish(started("DataParallel", options))


if __name__ == "__main__":
    unittest.main()
