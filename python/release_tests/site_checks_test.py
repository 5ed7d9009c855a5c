"""What Starling finds out by itself about a script at a site, and what it tells the script."""

import contextlib
import functools
import io
import itertools
import math
import types
import unittest
import warnings

import apis
import site_jobs
import starling
import torch
from apis import EVERY
from torch.distributed.fsdp import fully_shard
from workers import loss, net


def at_two_sites(function):
    with site_jobs.sites(2) as run:
        for site in range(2):
            run.start(str(site), 1, functools.partial(function, site, run.folder(site)))
        return [run.results(str(site))[0] for site in range(2)]


def new_loop(folder, method="diloco", api="DataParallel", settings=None):
    model = net()
    settings = {"mixing.every_steps": EVERY, "min_workers": 2, **(settings or {})}
    return apis.wrap(api, model, apis.adamw(model), method, site=folder, set=settings)


def train_step(loop, step):
    loss(loop.model, step, loop.api.worker).backward()
    loop.optimizer.step()
    loop.optimizer.zero_grad()


class SchedulerTest(unittest.TestCase):
    def test_other_objects_with_a_step_do_not_hide_the_scheduler(self):
        def site(number, folder):
            loop = new_loop(folder)
            scheduler = torch.optim.lr_scheduler.LambdaLR(loop.optimizer, lambda step: 0.9**step)
            average = types.SimpleNamespace(step=print, state_dict=dict, load_state_dict=len)
            # Site 1 has other weights, so it takes over the state of site 0, which is ahead.
            scheduler.last_epoch = 0 if number else 5
            loop.model.module[0].bias.data += number
            for step in loop.api.steps(EVERY, share=[torch.amp.GradScaler("cpu"), average]):
                train_step(loop, step)
                scheduler.step()
            return scheduler.last_epoch

        self.assertEqual(at_two_sites(site), [5 + EVERY] * 2)

    def test_a_grad_scaler_does_not_silence_the_warning(self):
        def site(_, folder):
            loop = new_loop(folder)
            scheduler = torch.optim.lr_scheduler.StepLR(loop.optimizer, 1)
            with apis.told("scheduler is not in share="):
                loop.api.steps(1, share=[torch.amp.GradScaler("cpu")], find_schedulers=False)
            with apis.told(None):
                loop.api.steps(1, share=[scheduler], find_schedulers=False)

        at_two_sites(site)


class EndTest(unittest.TestCase):
    def test_sites_are_warned_exactly_if_they_end_with_different_models(self):
        def site(method, settings, _, folder):
            loop = new_loop(folder, method, settings=settings)
            for step in itertools.islice(loop.api.steps(math.inf), 2 * EVERY):
                train_step(loop, step)
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                loop.api.close()
            is_warned = any("a different model" in str(one.message) for one in caught)
            return [one.tolist() for one in loop.model.parameters()], is_warned

        for method, settings, differ in [
            ("diloco", {}, False),
            ("gossip", {}, True),
            ("diloco", {"algorithm.config.blend": 0.5}, True),
            ("diloco", {"algorithm.config.fragments": 2}, True),
        ]:
            first, second = at_two_sites(functools.partial(site, method, settings))
            self.assertEqual([first[0] != second[0], first[1], second[1]], [differ] * 3, settings)


class DeadlineTest(unittest.TestCase):
    def test_one_that_is_given_before_the_loop_ends_the_wait_for_the_other_sites(self):
        def site(folder):
            loop = new_loop(folder)
            answers = itertools.chain([False], itertools.repeat(True))
            self.assertFalse(loop.api.should_stop(lambda: next(answers)))
            with self.assertRaisesRegex(starling.RunError, "asked to stop"):
                next(iter(loop.api.steps(EVERY)))

        with site_jobs.sites(2) as run:
            run.start("0", 1, functools.partial(site, run.folder(0)))
            run.results("0")


class DifferenceTest(unittest.TestCase):
    def test_sites_hear_of_other_frozen_weights_and_settings_before_their_first_step(self):
        def site(differs, number, folder):
            is_odd = differs and number == 1
            model = net()
            model[0].bias.requires_grad_(False)
            optimizer = torch.optim.AdamW(model.parameters(), 0.1 if is_odd else 0.01)
            loop = apis.wrap("Optimizer", model, optimizer, "diloco", site=folder)
            model[0].bias.data += is_odd  # as when a script loads them late
            scheduler = torch.optim.lr_scheduler.StepLR(loop.optimizer, 5 + is_odd)
            with contextlib.redirect_stderr(io.StringIO()) as log:
                for step in loop.api.steps(EVERY, share=[scheduler]):
                    if step == 0:
                        text = log.getvalue()
                    train_step(loop, step)
            return text

        for text in at_two_sites(functools.partial(site, True)):
            self.assertRegex(text, "in the frozen weights .* for example in 0.bias")
            self.assertRegex(text, r"in the optimizer's lr \(0.1 against 0.01\)")
            self.assertRegex(text, "schedule .*step_size=6.* against .*step_size=5")
        for text in at_two_sites(functools.partial(site, False)):
            self.assertNotIn("differs", text)

    def test_a_site_with_another_base_for_its_few_trained_weights_is_refused(self):
        def site(shift, folder):
            model = net()
            model[:-1].requires_grad_(False)
            model[0].bias.data += shift
            settings = {"min_workers": 2}
            loop = apis.wrap(
                "DataParallel", model, apis.adamw(model), "diloco", site=folder, set=settings
            )
            for step in loop.api.steps(EVERY):
                train_step(loop, step)
            return step + 1

        def refused(folder):
            with self.assertRaisesRegex(starling.Error, "frozen weights .* 0.bias.* base model"):
                site(1, folder)

        with site_jobs.sites(2) as run:
            run.start("0", 1, functools.partial(site, 0, run.folder(0)))
            run.start("odd", 1, functools.partial(refused, run.folder(1)))
            run.results("odd")
            run.start("1", 1, functools.partial(site, 0, run.folder(1)))
            self.assertEqual(run.results("0") + run.results("1"), [EVERY, EVERY])

    def test_sharded_all_reduce_refuses_a_parameter_without_a_gradient(self):
        def site(_, folder):
            model = net()
            model[0].unused = torch.nn.Linear(2, 2).double()
            fully_shard(model)
            settings = {"min_workers": 2}
            loop = apis.wrap(
                "DataParallel", model, apis.adamw(model), "allreduce", site=folder, set=settings
            )
            with self.assertRaisesRegex(starling.RunError, "unused.* find_unused_parameters=True"):
                train_step(loop, next(steps := loop.api.steps(2)))
            steps.close()

        at_two_sites(site)

    def test_sites_with_the_same_examples_are_warned(self):
        def site(_, folder):
            loop = new_loop(folder)
            with apis.told("seem to train on the same examples"):
                for step in loop.api.steps(2 * EVERY):
                    loss(loop.model, step, 0).backward()
                    loop.optimizer.step()

        at_two_sites(site)


class StopTest(unittest.TestCase):
    def test_a_site_that_averages_as_it_stops_does_not_expel_one_that_averages_later(self):
        def site(number, folder):
            loop = new_loop(folder, settings={"min_workers": 1})
            for step in loop.api.steps(3 * EVERY):
                train_step(loop, step)
                stops = loop.api.should_stop(number == 0 and step == EVERY)
                if stops or step == EVERY + 1:
                    with loop.api.averaged():
                        pass
                if stops:
                    break
            return step + 1

        self.assertEqual(at_two_sites(site), [EVERY + 1, 3 * EVERY])


class AgreementTest(unittest.TestCase):
    def test_a_refusal_names_the_public_api(self):
        def site(folder, api):
            loop = new_loop(folder, api=api)
            with self.assertRaisesRegex(starling.Error, "differ in whether they use starling.Data"):
                next(loop.api.steps(EVERY))

        with site_jobs.sites(2) as run:
            for number, api in enumerate(apis.APIS):
                run.start(str(number), 1, functools.partial(site, run.folder(number), api))
            run.results("1")


if __name__ == "__main__":
    unittest.main()
