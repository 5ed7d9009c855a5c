"""The frameworks at labs whose files, time limits and validation sets differ."""

import contextlib
import fractions
import functools
import io
import itertools
import multiprocessing
import os
import pathlib
import re
import signal
import unittest

import lightning
import peft
import starling.hf
import starling.lightning
import torch
import transformers
from apis import told
from framework_jobs import DECAY, EVALUATES, EVERY, LR, PATIENCE, Job, Model, as_under_torchrun
from framework_site_cases import FRAMEWORKS, PROCESSES, TRAINERS, at_both, in_each, tiny_gpt
from lightning.pytorch.loops.training_epoch_loop import _TrainingEpochLoop
from lightning.pytorch.utilities.exceptions import SIGTERMException
from site_jobs import sites, until
from transformers.trainer_jit_checkpoint import CheckpointManager


def arguments(folder, **settings):
    as_under_torchrun()
    settings |= {"use_cpu": True, "ddp_backend": "gloo", "disable_tqdm": True}
    return transformers.TrainingArguments(folder, **settings)


def with_adapter(run, site, vocabulary="abcdef", alpha=8, shift=0.0, steps=4, **options):
    model, tokenizer = tiny_gpt(vocabulary)
    model.transformer.ln_f.bias.data += shift
    torch.manual_seed(site)
    config = peft.LoraConfig(lora_alpha=alpha, fan_in_fan_out=True, task_type="CAUSAL_LM")
    return starling.hf.Trainer(
        peft.get_peft_model(model, config),
        arguments(f"disk{site}", max_steps=steps, save_steps=2),
        train_dataset=[{"input_ids": [1, site], "labels": [1, site]}] * 8,
        processing_class=tokenizer,
        method="methods/diloco",
        site=run.folder(site),
        set={"min_workers": 2},
        **options,
    )


class Regressor(torch.nn.Module):
    def __init__(self, encoder):
        super().__init__()
        self.encoder = encoder

    def forward(self, input_ids):
        return {"loss": self.encoder(input_ids=input_ids).last_hidden_state[..., 0].mean()}


def save_roberta_without_pooler():
    sizes = {"hidden_size": 8, "intermediate_size": 8, "num_attention_heads": 2}
    config = transformers.RobertaConfig(vocab_size=8, num_hidden_layers=1, **sizes)
    transformers.RobertaForMaskedLM(config).save_pretrained("base")


def with_random_pooler(run, site, seed, steps, is_nested=False):
    class EncoderTrainer(starling.hf.Trainer):
        def compute_loss(self, model, inputs, **_):
            return (model if is_nested else Regressor(model))(**inputs)["loss"]

    torch.manual_seed(seed)
    model = transformers.RobertaModel.from_pretrained("base")
    if is_nested:
        model.embeddings.LayerNorm.bias.data += site
    model = peft.get_peft_model(model, peft.LoraConfig(target_modules=["query"]))
    return EncoderTrainer(
        Regressor(model) if is_nested else model,
        arguments(f"disk{site}", max_steps=steps, save_steps=2, remove_unused_columns=False),
        train_dataset=[{"input_ids": [3, 4 + site]}] * 8,
        method="methods/diloco",
        site=run.folder(site),
        set={"min_workers": 2},
    )


def messages_of(trainer, checkpoint=None):
    with contextlib.redirect_stderr(io.StringIO()) as log:
        trainer.train(checkpoint)
    return log.getvalue()


class DifferenceTest(unittest.TestCase):
    def test_a_site_whose_adapter_would_be_wrong_is_refused_also_at_a_resume(self):
        def refused(words, checkpoint=None, **difference):
            def site():
                with self.assertRaisesRegex(starling.ConfigError, words):
                    with_adapter(run, 1, **difference).train(checkpoint)

            name = f"refused{next(numbers)}"
            run.start(name, 1, site)
            run.results(name)

        numbers = itertools.count()
        named = r".* in base_model.model.transformer.ln_f.bias: .*check_base_model=False"
        with sites(2) as run:
            run.start("0", 1, lambda: with_adapter(run, 0).train().global_step)
            refused(rf"site 0 in the frozen weights of the float32 base model{named}", shift=0.5)
            refused(r"lora_alpha=16 against lora_alpha=8", alpha=16)
            run.start("1", 1, lambda: with_adapter(run, 1).train().global_step)
            self.assertEqual(run.results("0") + run.results("1"), [4, 4])
            # The site falls back on the checkpoint before a save that was killed.
            os.remove("disk1/checkpoint-4/trainer_state.json")
            refused(f"its checkpoint in the frozen weights{named}", True, shift=0.5)
            refused("its checkpoint in the tokenizer's vocabulary", True, vocabulary="abcdfe")

    def test_an_option_allows_another_base_model(self):
        def site(number, _):
            options = {"shift": 0.5, "check_base_model": False} if number else {}
            return messages_of(with_adapter(run, number, **options))

        with sites(2) as run:
            for text in at_both(run, "site", site, (1, 1)):
                self.assertRegex(text, "base model .* in base_model.model.transformer.ln_f.bias")

    def test_weights_that_the_base_models_files_lack_only_warn_also_at_a_resume(self):
        def first(number, _):
            return messages_of(with_random_pooler(run, number, number, 4))

        def resumed(number, _):
            with self.assertWarnsRegex(UserWarning, "its checkpoint .* in base_model.model.pooler"):
                trainer = with_random_pooler(run, number, 2 + number, 4)
                return trainer.train(f"disk{number}/checkpoint-2").global_step

        with sites(2) as run:
            save_roberta_without_pooler()
            for text in at_both(run, "first", first, (1, 1)):
                self.assertRegex(text, "for example in base_model.model.pooler.dense.weight")
            self.assertEqual(at_both(run, "resumed", resumed, (1, 1)), [4, 4])

    def test_sites_that_save_the_whole_model_may_differ_in_their_base_models(self):
        def site(number, _):
            text = messages_of(with_random_pooler(run, number, number, 2, is_nested=True))
            return text, pathlib.Path(f"disk{number}/checkpoint-2/model.safetensors").read_bytes()

        with sites(2) as run:
            save_roberta_without_pooler()
            (text, saved), (_, saved_by_other) = at_both(run, "site", site, (1, 1))
        self.assertRegex(text, "LayerNorm.bias: .* only if it saves the whole model")
        self.assertEqual(saved, saved_by_other)

    def test_an_older_framework_is_refused_only_at_a_site(self):
        def site():
            del _TrainingEpochLoop._broadcast_sigterm_tensor
            with told(None):
                starling.lightning.Strategy("auto")
            with self.assertRaisesRegex(starling.ConfigError, r"site= needs lightning 2\.\d"):
                starling.lightning.Strategy("auto", site=run.folder(0))

        with sites(2) as run:
            run.start("0", 1, site)
            run.results("0")


class TimeLimitTest(unittest.TestCase):
    @in_each(*FRAMEWORKS)
    def test_a_signal_to_all_processes_saves_and_expels_nobody(self, framework, run):
        def signal_all(job, api):
            if len(job.batches) == EVERY:
                pids = [os.getpid(), *(child.pid for child in multiprocessing.active_children())]
                self.assertGreater(len(pids), 1)
                os.system(f"kill -TERM {' '.join(map(str, pids))}")
                for manager in managers:
                    until(lambda manager=manager: manager.is_checkpoint_requested)
            api.should_stop(framework not in TRAINERS and len(job.batches) > EVERY)

        def at_once(manager):
            manager.kill_wait = 0
            managers.append(manager)
            set_up(manager)

        def site(number, options):
            job = Job(f"disk{number}", 4 * EVERY, {"site": options["site"]})
            if number == 0:
                signal.signal(signal.SIGTERM, lambda *_: None)
                CheckpointManager.setup_signal_handler = at_once
                job.after_step = signal_all
                job.loader_workers = 1
                job.settings = {"enable_jit_checkpoint": True} if framework == "trainer" else {}
            with contextlib.suppress(SIGTERMException):
                job.run(framework)
            return len(job.batches)

        managers = []
        set_up = CheckpointManager.setup_signal_handler
        stopped, finished = at_both(run, "a", site, (1, 1))
        self.assertLessEqual(stopped, EVERY + 1)
        self.assertEqual(finished, 4 * EVERY)
        self.assertTrue(os.path.isfile("disk0") or os.listdir("disk0"))


class EarlyStoppingTest(unittest.TestCase):
    @in_each(*TRAINERS)
    def test_a_site_that_missed_the_best_model_stops_with_the_run_and_gets_it(self, framework, run):
        def start(name, after_step=lambda *_: None):
            site = int(name[-1])
            method = {"algorithm": "diloco", "mixing": {"every_steps": EVALUATES}}
            options = {"site": run.folder(site), "method": method, "set": {"min_workers": 2}}
            options["steps_per_epoch"] = 2 * EVALUATES
            job = Job(f"disk{site}", 1000, options, after_step, metric=metric)
            run.start(name, PROCESSES[site], lambda: job.run(framework))

        def metric(step):
            return float(abs(step - best_step))

        best_step = 2 * EVALUATES
        start("a0")
        start("a1", lambda job, api: api.should_stop(len(job.batches) == EVALUATES + 1))
        run.results("a1")
        start("b1")
        stayed, returned = run.results("a0")[0], run.results("b1")[1]
        self.assertNotIn(best_step, returned["evaluated"])
        for seen in stayed, returned:
            self.assertEqual(max(seen["batches"]) + 1, best_step + PATIENCE * EVALUATES)
            self.assertTrue(seen["w"].equal(stayed["evaluated"][best_step]))

    def test_the_best_checkpoint_is_trusted_only_if_fit_is_told_to(self):
        def site(fit_options, number, options):
            def add_object(_, checkpoint):
                checkpoint["note"] = fractions.Fraction(1, 3)

            def lose_best(job, api):
                if number == 1 and len(job.batches) == 2 * EVALUATES:
                    pathlib.Path("disk1/best.ckpt").unlink()

            Model.on_save_checkpoint = add_object
            job = Job(f"disk{number}", 2 * EVALUATES, options, lose_best, metric=float)
            job.fit_options = fit_options
            try:
                return job.run("lightning")["w"].tolist()
            except starling.Error as error:
                return str(error)

        with sites(2) as run:
            refusal, _ = at_both(run, "a", functools.partial(site, {}), (1, 1))
        self.assertRegex(refusal, r"(?s)pass weights_only=False to fit\(\).*fractions.Fraction")
        with sites(2) as run:
            ends = at_both(run, "a", functools.partial(site, {"weights_only": False}), (1, 1))
        self.assertIsInstance(ends[0], list)
        self.assertEqual(*ends)

    def test_a_moving_average_of_one_sites_model_is_refused(self):
        def site():
            as_under_torchrun()
            trainer = lightning.Trainer(
                accelerator="cpu",
                strategy=starling.lightning.Strategy("methods/diloco", site=run.folder(0)),
                callbacks=[lightning.pytorch.callbacks.WeightAveraging()],
                max_steps=2,
            )
            with self.assertRaisesRegex(starling.ConfigError, "WeightAveraging would give"):
                trainer.fit(Model(), torch.utils.data.DataLoader(range(8)))

        with sites(2) as run:
            run.start("0", 1, site)
            run.results("0")

    @in_each(*TRAINERS)
    def test_sites_with_other_validation_sets_follow_their_mean(self, framework, run):
        def site(number, options):
            own_best = (1 + 2 * number) * EVALUATES
            job = Job(f"disk{number}", 1000, options, metric=lambda step: (step - own_best) ** 2.0)
            with told("prefer a common validation set"):
                return job.run(framework)

        for seen in at_both(run, "a", site, (1, 1)):
            self.assertEqual(len(seen["batches"]), (2 + PATIENCE) * EVALUATES)
            self.assertTrue(seen["w"].equal(seen["evaluated"][2 * EVALUATES]))


class CheckpointTest(unittest.TestCase):
    @in_each(*FRAMEWORKS)
    def test_a_site_writes_its_state_once_whatever_its_processes(self, framework, run):
        def site(number, options):
            def stop(job, api):
                api.should_stop(len(job.batches) == EVERY)

            if framework in TRAINERS:
                options["steps_per_epoch"] = 100
            os.makedirs(f"lab{number}", exist_ok=True)
            Job(f"lab{number}/disk", 100, options, stop, spare_weights=size).run(framework)

        size = 1 << 18
        at_both(run, "a", site, (2, 4))
        for lab in "lab0", "lab1":
            files = [path for path in pathlib.Path(lab).rglob("*") if path.is_file()]
            copies = sum(file.stat().st_size for file in files) / (4 * size)
            # the model, SGD's momentum, the site's own weights, the anchor and the outer momentum
            self.assertTrue(3 < copies < 5.2, copies)

    @in_each(*TRAINERS)
    def test_sites_continue_from_the_checkpoint_of_one_labs_plain_trainer(self, framework, run):
        def site(number, options):
            return Job(f"disk{number}", 10, options).run(framework)

        run.start("plain", 1, lambda: Job("disk1", 4, {}, is_plain=True).run(framework))
        run.results("plain")
        first, second = at_both(run, "a", site, (1, 1))
        self.assertEqual([list(first["batches"]), list(second["batches"])], [[*range(4, 10)]] * 2)
        self.assertAlmostEqual(first["rates"][4], LR * DECAY**4)
        self.assertTrue(first["w"].equal(second["w"]))


class Stream(torch.utils.data.IterableDataset):
    count = 0

    def __iter__(self):
        while True:
            self.count += 1
            yield {"labels": self.count % 30}


class StreamTest(unittest.TestCase):
    def test_a_site_whose_stream_begins_with_anothers_example_is_refused(self):
        def site(number, first):
            model = Model()
            return starling.hf.Trainer(
                model,
                arguments(f"disk{number}", max_steps=2, save_strategy="no"),
                data_collator=lambda _: {"labels": torch.arange(first, first + 16)[None]},
                train_dataset=Stream(),
                optimizers=(model.sgd, model.schedule),
                method={"algorithm": "diloco", "min_workers": 2},
                site=run.folder(number),
                own_sampler=True,
            ).train()

        def refused():
            self.assertRaisesRegex(starling.ConfigError, "equal in the first example", site, 1, 0)

        with sites(2) as run:
            run.start("0", 1, lambda: site(0, first=0).global_step)
            run.start("refused", 1, refused)
            run.results("refused")
            run.start("1", 1, lambda: site(1, first=1).global_step)
            self.assertEqual(run.results("0") + run.results("1"), [2, 2])

    def test_equal_streams_are_named_and_a_joiner_does_not_reread_its_own(self):
        def site(number, stops_at=None):
            class TimeLimit(transformers.TrainerCallback):
                def on_step_end(self, args, state, control, **_):
                    trainer.starling.should_stop(state.global_step == stops_at)

            stream = Stream()
            model = Model()
            settings = {"max_steps": 24, "save_strategy": "no", "ignore_data_skip": True}
            trainer = starling.hf.Trainer(
                model,
                arguments(f"disk{number}", per_device_train_batch_size=2 - number, **settings),
                train_dataset=stream,
                optimizers=(model.sgd, model.schedule),
                method={"algorithm": "diloco", "mixing": {"every_steps": 4}, "min_workers": 2},
                site=run.folder(number),
                own_sampler=True,
            )
            trainer.add_callback(TimeLimit())
            with contextlib.redirect_stderr(io.StringIO()) as log:
                steps = trainer.train().global_step
            pairs = re.findall("sites (. and .) are equal in the first example", log.getvalue())
            self.assertEqual(pairs, ["0 and 1"])
            return steps, stream.count

        with sites(2) as run:
            run.start("0", 1, lambda: site(0))
            run.start("a", 1, lambda: site(1, stops_at=13))
            run.results("a")
            run.start("b", 1, lambda: site(1))
            ((steps, examples),) = run.results("b")
            run.results("0")
        self.assertEqual(steps, 24)
        self.assertLess(examples, 13)


if __name__ == "__main__":
    unittest.main()
