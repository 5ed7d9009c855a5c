"""The frameworks and starling.Sampler at sites, and docs/own_loop/fine_tune_sites.py."""

import itertools
import os
import pathlib
import re
import runpy
import signal
import sys
import time
import unittest
from unittest import mock

import datasets
import numpy
import starling.hf
import torch
import transformers
from apis import told
from fake_times import pretend
from framework_jobs import BATCH, DECAY, EVERY, LR, PER_STEP, Job, Model, X, as_under_torchrun
from framework_site_cases import FRAMEWORKS, PAUSE, PROCESSES, TRAINERS, at_both, in_each, tiny_gpt
from lightning.pytorch.utilities.exceptions import SIGTERMException
from site_jobs import is_said, say, sites, until
from starling._method.engine._session import Session
from transformers import AutoModelForCausalLM
from trl import SFTConfig, SFTTrainer

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "docs/own_loop/fine_tune_sites.py"
PROCESSES_IN_STORY = 1, 2, 1


def batches_of(site, processes, step, is_cut=True):
    """Returns a step's examples by batch and process. With `is_cut` no step spans two passes."""
    length = len(X) // BATCH // processes
    epoch, first = divmod(step * PER_STEP, length + is_cut * (-length % PER_STEP))
    orders = [numpy.random.RandomState([0, 0, e]).permutation(len(X)) for e in (epoch, epoch + 1)]
    order = numpy.roll(orders[: 2 - is_cut], -site * len(X) // 2, axis=1)
    return order.reshape(-1, processes, BATCH)[first : first + PER_STEP]


def in_plain_torch(total, is_cut, divides_by_count=False, weights=PROCESSES):
    """Returns the two sites' mean after each number of steps."""
    models, means = [Model(), Model()], [torch.ones(4)]
    for step in range(total):
        for site, model in enumerate(models):
            batches = torch.tensor(batches_of(site, PROCESSES[site], step, is_cut))
            share = 1 if divides_by_count else len(batches) / PER_STEP
            (share * model(batches.flatten())["loss"]).backward()
            model.sgd.step()
            model.sgd.zero_grad()
            model.schedule.step()
        means.append(sum(model.w.detach() for model in models) / 2)
        if (step + 1) % EVERY == 0:
            pairs = zip(weights, models, strict=True)
            means[-1] = sum(weight * model.w.detach() for weight, model in pairs) / sum(weights)
            for model in models:
                model.w.data.copy_(means[-1])
    return means


class FrameworksTest(unittest.TestCase):
    @in_each(*FRAMEWORKS)
    def test_sites_that_stop_together_and_resume_equal_plain_torch(self, framework, run):
        by_epoch = framework == "lightning"

        def stop(job, api):
            api.should_stop(max(job.batches) == 3, all_sites=True)

        def site(number, options):
            job = Job(f"disk{number}", 14, options, stop)
            if by_epoch:
                options["steps_per_epoch"] = 7
                job.settings = {"max_steps": -1, "max_epochs": 2, "check_val_every_n_epoch": 1}
            return job.run(framework)

        is_cut = framework in ("trainer", "accelerate")
        wanted = in_plain_torch(14, is_cut, divides_by_count=framework == "trainer")
        for first, second in zip(at_both(run, "a", site), at_both(run, "b", site), strict=True):
            self.assertEqual([*first["batches"], *second["batches"]], list(range(14)))
            self.assertTrue(second["batches"])
            torch.testing.assert_close(second["w"], wanted[-1])
            evaluated = first["evaluated"] | second["evaluated"]
            self.assertEqual(len(evaluated) > 3, framework in TRAINERS)
            for step, weights in evaluated.items():
                torch.testing.assert_close(weights, wanted[step])

    @in_each("trainer")
    def test_an_option_restores_equal_weights(self, framework, run):
        def site(number, options):
            return Job(f"disk{number}", 4, options | {"equal_weights": True}).run(framework)

        expected = in_plain_torch(4, True, weights=(1, 1))
        torch.testing.assert_close(at_both(run, "a", site)[0]["w"], expected[-1])

    @in_each("accelerate")
    def test_a_plain_loop_without_tokens_regains_its_weight(self, framework, run):
        def site(number, options):
            shares = []
            job = Job("disk", 2 * EVERY, options, lambda _, api: shares.append(api.contributions))
            with told(None if number else "site 1 reports neither tokens nor examples"):
                job.run("torch" if number else framework)
            return shares[-1]

        self.assertEqual(at_both(run, "a", site, (1, 1)), [{0: 0.5, 1: 0.5}] * 2)

    @in_each(*FRAMEWORKS)
    def test_under_auto_a_slow_site_idles_and_only_the_end_sends_weights(self, framework, run):
        def site(number, options):
            pretend(exchange_steps=0.5, slowness=(1, 2.5)[number])
            if framework in TRAINERS:
                options["steps_per_epoch"] = 26
            average = Session.average_weights
            with mock.patch.object(Session, "average_weights", autospec=True) as sends:
                sends.side_effect = average
                seen = Job(f"disk{number}", 26, options | {"method": "auto"}).run(framework)
            self.assertEqual(sends.call_count, 1)
            return seen

        fast, slow = at_both(run, "a", site)
        self.assertEqual(list(fast["batches"]), list(range(26)))
        self.assertEqual(list(slow["batches"]), [*range(9), 11, 13, 16, 19, 21, 24, 25])
        for step, rate in slow["rates"].items():
            self.assertAlmostEqual(rate, LR * DECAY**step)
        for key in "w", "evaluated":
            torch.testing.assert_close(slow[key], fast[key], rtol=0, atol=0)

    @in_each(*TRAINERS)
    def test_a_site_idles_by_default_only_on_a_common_dataset(self, framework, run):
        def site(number, **options):
            pretend(exchange_steps=0.5, slowness=(1, 2.5)[number])
            options |= {"site": run.folder(number), "method": "auto", "set": {"min_workers": 2}}
            options["steps_per_epoch"] = 14
            job = Job(f"disk{number}", 14, options, examples=(36, 20)[number])
            return list(job.run(framework)["batches"])

        def refused():
            words = r"training data \(20 examples against 36 examples\).*idle_steps=False"
            self.assertRaisesRegex(starling.ConfigError, words, site, 1)

        run.start("0", 1, lambda: site(0))
        run.start("refused", 1, refused)
        run.results("refused")
        run.start("1", 1, lambda: site(1, idle_steps=False))
        self.assertEqual(run.results("0") + run.results("1"), [list(range(14))] * 2)

    @in_each(*TRAINERS)
    def test_every_hook_after_the_last_update_sees_the_result(self, framework, run):
        def site(number, options):
            seen = []
            job = Job(f"disk{number}", 5, options, lambda job, _: seen.append(job.model.w.tolist()))
            self.assertEqual(job.run(framework)["w"].tolist(), seen[-1])
            return seen

        first, second = at_both(run, "a", site, (1, 1))
        self.assertNotEqual(first[-2], second[-2])
        self.assertEqual(first[-1], second[-1])

    @in_each("accelerate", "fabric")
    def test_loaders_follow_the_trained_model_and_not_a_teacher(self, framework, run):
        def site(number, options):
            return Job(f"disk{number}", 12, options, has_teacher=True).run(framework)

        expected = in_plain_torch(12, is_cut=framework == "accelerate")
        for result in at_both(run, "a", site):
            torch.testing.assert_close(result["w"], expected[-1])

    @in_each(*FRAMEWORKS, "torch")
    def test_a_site_joins_is_dropped_rejoins_and_stops_alone(self, framework, run):
        def stays(job, api):
            time.sleep(PAUSE)
            if len(job.batches) > 10:  # in the second epoch
                say("begun")
            if is_said("stalls") and api.members == [0]:
                say("dropped")
            api.should_stop(is_said("end") and api.members == [0])

        def comes(job, api):
            if len(job.batches) == 8:  # A joiner is not dropped at first.
                say("stalls")
                until(lambda: is_said("dropped"))
            api.should_stop(len(job.batches) > 20)

        def start(site, after_step):
            options = {"site": run.folder(site), "set": {"mixing.grace_seconds": 1}}
            job = Job(f"disk{site}", 10_000, options, after_step)
            run.start(str(site), 1, lambda: job.run(framework))

        # Without a checkpoint, the run begins when all sites of the folder have come.
        start(0, stays)
        run.start("first", 1, lambda: self.leave_at_once(framework, run))
        run.results("first")
        until(lambda: is_said("begun"))
        start(1, comes)
        (seen,) = run.results("1")
        say("end")
        (other,) = run.results("0")
        steps = list(seen["batches"])
        self.assertGreater(steps[0], 10)
        self.assertGreater(steps[-1] - steps[0], len(steps))
        self.assertEqual(list(other["batches"]), list(range(len(other["batches"]))))
        for step, batches in seen["batches"].items():
            self.assertEqual(batches, batches_of(1, 1, step)[:, 0].tolist())
            self.assertAlmostEqual(seen["rates"][step], LR * DECAY**step)
        if framework == "trainer":
            losses = {row["step"] - 1: row["loss"] for row in seen["logs"] if "loss" in row}
            mean = numpy.mean([losses[step] for step in steps])
            self.assertAlmostEqual(seen["logs"][-1]["train_loss"], mean)

    def leave_at_once(self, framework, run):
        options = {"site": run.folder(1), "set": {"mixing.grace_seconds": 1}}
        job = Job("disk1", 10_000, options, lambda _, api: api.should_stop(True))
        if framework == "lightning":
            job.after_step = lambda *_: os.kill(os.getpid(), signal.SIGTERM)
            self.assertRaises(SIGTERMException, job.run, framework)
        else:
            job.run(framework)
        self.assertEqual(os.path.exists("disk1"), framework != "torch")

    @in_each(*TRAINERS)
    def test_private_data_of_unequal_size_need_a_common_epoch(self, framework, run):
        settings = {"max_epochs": 2, "check_val_every_n_epoch": 1, "val_check_interval": 1.0}
        if framework == "trainer":
            settings = {"num_train_epochs": 2, "eval_strategy": "epoch"}
            settings |= {"train_sampling_strategy": "sequential"}
        else:
            settings |= {"use_distributed_sampler": False}

        def site(number, examples, **options):
            options |= {"site": run.folder(number), "own_sampler": True, "set": {"min_workers": 2}}
            job = Job(f"disk{number}", -1, options, settings=settings, examples=examples)
            return job.run(framework)

        def refused():
            with self.assertRaisesRegex(starling.ConfigError, "steps_per_epoch="):
                site(1, 6)

        run.start("0", 1, lambda: site(0, 16))
        run.start("refused", 1, refused)
        run.results("refused")
        run.start("1", 1, lambda: site(1, 6, steps_per_epoch=4))
        (first,), (second,) = run.results("0"), run.results("1")
        self.assertTrue(first["w"].equal(second["w"]))
        self.assertEqual(list(second["evaluated"]), [0, 4, 8])
        if framework == "trainer":
            self.assertEqual(second["batches"][1], [[4, 5], [0, 1]])

    def test_trls_trainer_reads_a_stream_only_with_its_own_sampler(self):
        def site(number, options):
            def trainer(**more):
                model, tokenizer = tiny_gpt("abcdef")
                rows = datasets.Dataset.from_dict({"input_ids": [[1, 2, 3 + number]] * 32})
                settings = {"use_cpu": True, "ddp_backend": "gloo", "disable_tqdm": True}
                arguments = SFTConfig(f"disk{number}", bf16=False, max_steps=5, **settings)
                made = SFTTrainer(
                    model,
                    arguments,
                    train_dataset=rows.to_iterable_dataset(),
                    processing_class=tokenizer,
                )
                return starling.hf.attach(made, "methods/allreduce", **options, **more)

            as_under_torchrun()
            self.assertRaisesRegex(starling.ConfigError, "own_sampler=True", trainer().train)
            self.assertEqual((made := trainer(own_sampler=True)).train().global_step, 5)
            self.assertRaisesRegex(starling.ConfigError, "a second train", made.train)
            return made.model.lm_head.weight.detach().clone()

        with sites(2) as run:
            first, second = at_both(run, "a", site, (2, 2))
        self.assertTrue(first.equal(second))
        self.assertFalse(first.equal(tiny_gpt("abcdef")[0].lm_head.weight))

    @in_each("accelerate", "fabric")
    def test_a_loader_that_stays_as_it_is_needs_own_sampler(self, framework, run):
        def refused(_, options):
            job = Job("disk", 2, options | {"run_name": "refused"}, shuffle=False)
            self.assertRaisesRegex(starling.ConfigError, "own_sampler=True", job.run, framework)
            self.assertTrue(job.model.w.equal(torch.ones(4)))

        def site(_, options):
            job = Job("disk", 2, options | {"own_sampler": True}, shuffle=False)
            with told(None):
                return job.run(framework)["batches"][0]

        at_both(run, "refused", refused, (1, 1))
        self.assertEqual(at_both(run, "a", site, (1, 1)), [[[0, 1], [2, 3]]] * 2)

    def test_the_sampler_divides_a_pass_among_processes_and_refuses_bad_input(self):
        def site():
            model = starling.DataParallel(Model(), method="methods/diloco", site=run.folder(1))
            for wrong in (Model(), X, 1), (model, iter(X), 1), (model, X, 0), (model, [], 1):
                self.assertRaises(starling.ConfigError, starling.Sampler, *wrong)
            sampler = starling.Sampler(model, range(6), 2, shuffle=False)
            self.assertRaises(starling.ConfigError, sampler.follow, [])
            return list(itertools.islice(sampler, 3))

        with sites(2) as run:
            run.start("a", 2, site)
            self.assertEqual(run.results("a"), [[[3, 4], [1, 2], [3, 4]], [[5, 0], [3, 4], [5, 0]]])


def fine_tune(name, *flags):
    def training_step(*arguments):
        time.sleep(PAUSE)
        say(f"{name} trains")
        return plain(*arguments)

    as_under_torchrun()
    plain, transformers.Trainer.training_step = transformers.Trainer.training_step, training_step
    sys.argv = [str(SCRIPT), *flags, "--model=tiny", "--text=text", "--length=8", "--lr=0.01"]
    sys.argv += ["--method=methods/sparseloco"]
    sys.argv += ["--every_steps=4", "--save_steps=16", "--validation=8"]
    sys.argv += [f"--split_epochs={list(PROCESSES_IN_STORY)}"]
    with open(f"{name}.out", "a", buffering=1) as sys.stdout:
        runpy.run_path(str(SCRIPT), run_name="__main__")
    sys.stdout = sys.__stdout__


class GuideTest(unittest.TestCase):
    def test_the_job_survives_its_story(self):
        def start(name, *more, steps=10_000):
            site = int(name[-1])
            flags = run.folder(site), f"--output_dir=disk{site}", f"--steps={steps}", *more
            run.start(name, PROCESSES_IN_STORY[site], lambda: fine_tune(name, *flags))

        def join(name):
            start(name)
            until(lambda: is_said(f"{name} trains"))

        def printed(name, pattern):
            return re.findall(pattern, pathlib.Path(f"{name}.out").read_text())[-1]

        def stopped_at(name):
            run.results(name)
            step = int(printed(name, r"stopped after (\d+)"))
            self.assertTrue(os.path.exists(f"disk{name[-1]}/checkpoint-{step}/starling_0.pt"))
            return step

        transformers.logging.disable_progress_bar()
        with sites(2, spare=1) as run:
            for part in tiny_gpt("abcdefg"):
                part.save_pretrained("tiny")
            pathlib.Path("text").write_text("a b c d e f g " * 100)
            # The forks then need not import what these do.
            AutoModelForCausalLM.from_pretrained("tiny")
            transformers.AutoTokenizer.from_pretrained("tiny")
            start("first0")
            join("first1")
            run.add(2)
            start("limited2", "--minutes=0")
            stopped_at("limited2")
            join("back2")
            run.signal("first0", signal.SIGTERM)
            limit = stopped_at("first0")
            join("back0")
            say("first1 dies")
            run.kill("first1")
            join("back1")
            pathlib.Path("disk2/STOP").touch()
            (stop,) = {stopped_at(f"back{site}") for site in range(3)}
            self.assertGreater(stop, limit)
            for site in range(3):
                start(f"last{site}", "--min_workers=3", steps=stop + 6)
            for site in range(3):
                run.results(f"last{site}")
            models = {pathlib.Path(f"disk{k}/model.safetensors").read_bytes() for k in range(3)}
            self.assertEqual(len(models), 1)
            before = float(printed("first0", r"validation loss (\S+) after 0"))
            after = float(printed("last0", rf"validation loss (\S+) after {stop + 6}"))
            self.assertLess(after, before - 0.1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
