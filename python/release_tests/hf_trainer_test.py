"""starling.hf.Trainer against Hugging Face's own, and docs/own_loop under torchrun."""

import functools
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import warnings
from unittest import mock

import datasets
import forked_job
import tokenizers
import torch
import torch.distributed as dist
import transformers
import trl
from starling._loop._handle import TrainingHandle
from starling._method.engine._session import Session
from transformers import GPT2Config, GPT2LMHeadModel

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "python/loop"))

import starling.hf  # noqa: E402
from apis import told  # noqa: E402
from workers import assert_same, flat, mean, on  # noqa: E402

TOKENS = torch.randint(30, (96, 6), generator=torch.Generator().manual_seed(0))
DATA = [{"input_ids": tokens, "labels": tokens} for tokens in TOKENS]


def trainer(kind, folder, settings=None, **options):
    rank = str(dist.get_rank())
    os.environ.update(RANK=rank, LOCAL_RANK=rank, WORLD_SIZE="2", MASTER_ADDR="127.0.0.1")
    os.environ["OMP_NUM_THREADS"] = "1"
    torch.manual_seed(0)
    sizes = {"n_positions": 6, "n_embd": 8, "n_layer": 1, "n_head": 2}
    model = GPT2LMHeadModel(GPT2Config(vocab_size=30, bos_token_id=0, eos_token_id=0, **sizes))
    arguments = transformers.TrainingArguments(
        folder,
        max_steps=8,
        save_steps=4,
        learning_rate=0.02,
        adam_epsilon=1e-4,
        per_device_train_batch_size=2,
        gradient_accumulation_steps=2,
        use_cpu=True,
        ddp_backend="gloo",
        report_to=[],
        disable_tqdm=True,
        **(settings or {}),
    )
    made = kind(model, arguments, train_dataset=DATA, eval_dataset=DATA[:8], **options)
    made.remove_callback(transformers.PrinterCallback)
    return made


def trained(*arguments, checkpoint=None, **options):
    made = trainer(*arguments, **options)
    made.train(checkpoint)
    dist.barrier()
    return made


def until(condition):
    while not condition():
        time.sleep(0.01)


class TrainerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        transformers.logging.set_verbosity_error()
        transformers.logging.disable_progress_bar()

    @on(2)
    def test_allreduce_is_the_trainers_ddp(self):
        wanted = trained(transformers.Trainer, "ddp").model
        assert_same(
            trained(starling.hf.Trainer, "a", method="methods/allreduce").model, wanted, 1e-5
        )

    @on(2)
    def test_gossip_saves_and_evaluates_the_average_and_resumes(self):
        # Evaluating draws from the generator of dropout, so both runs do.
        method = {
            "method": "methods/gossip",
            "settings": {"eval_strategy": "steps", "eval_steps": 3},
        }
        with (
            mock.patch.object(starling.Optimizer, "average"),
            mock.patch.object(TrainingHandle, "end_with_average"),
        ):
            own = flat(trained(starling.hf.Trainer, "c", **method).model)
        average = mean(own)
        self.assertGreater((own - average).abs().max(), 1e-4)
        first = trained(starling.hf.Trainer, "a", **method)
        assert_same(first.model, average, 1e-7)
        saved = GPT2LMHeadModel.from_pretrained("a/checkpoint-8")
        assert_same(saved, average, 1e-7)
        plain = trainer(transformers.Trainer, "plain")
        plain.model.load_state_dict(saved.state_dict())
        self.assertAlmostEqual(first.evaluate()["eval_loss"], plain.evaluate()["eval_loss"], 5)
        logits = saved(TOKENS[:8]).logits.detach()
        assert_same(torch.tensor(first.predict(DATA[:8]).predictions), logits, 1e-5)
        resumed = trained(starling.hf.Trainer, "b", checkpoint="a/checkpoint-4", **method)
        assert_same(resumed.model, first.model, 0)

    @on(2)
    def test_a_failed_save_spares_the_workers_file_and_one_of_another_step_is_refused(self):
        made = trained(starling.hf.Trainer, "a", method="methods/gossip")
        own = pathlib.Path(f"a/checkpoint-8/starling_{dist.get_rank()}.pt")
        whole = own.read_bytes()
        full_disk = mock.patch("torch.serialization._save", side_effect=OSError)
        with full_disk, self.assertRaises(OSError):
            made._save_optimizer_and_scheduler(own.parent)
        self.assertEqual(own.read_bytes(), whole)
        own.replace(f"a/checkpoint-4/{own.name}")
        with self.assertRaisesRegex(starling.ConfigError, "is of step 8, and the rest .* step 4"):
            trained(starling.hf.Trainer, "b", checkpoint="a/checkpoint-4", method="methods/gossip")

    @on(2)
    def test_the_best_model_is_loaded_at_the_end_and_training_can_go_on(self):
        settings = {"eval_strategy": "steps", "eval_steps": 4, "load_best_model_at_end": True}
        made = trained(starling.hf.Trainer, "a", settings, method="methods/sgp")
        self.assertAlmostEqual(made.evaluate()["eval_loss"], made.state.best_metric, 6)
        before = flat(made.model)
        made.train()
        self.assertFalse(torch.equal(flat(made.model), before))

    @on(2)
    def test_a_subclass_that_makes_its_optimizer_trains_with_the_method(self):
        def with_sgd(base):
            class Mine(base):
                def create_optimizer(self, *_):
                    self.optimizer = torch.optim.SGD(self.model.parameters(), 0.1, 0.5)
                    return self.optimizer

            return Mine

        wanted = trained(with_sgd(transformers.Trainer), "ddp").model
        mine = trained(with_sgd(starling.hf.Trainer), "a", method="methods/allreduce")
        assert_same(mine.model, wanted, 1e-5)
        method = {"method": "methods/diloco", "set": {"mixing.every_steps": 3}}
        first = trained(with_sgd(starling.hf.Trainer), "b", **method)
        attached = starling.hf.attach(trainer(with_sgd(transformers.Trainer), "c"), **method)
        attached.train("b/checkpoint-4")
        assert_same(attached.model, first.model, 0)

    @on(2)
    def test_after_training_one_process_saves_alone_and_the_model_may_be_cast(self):
        made = trained(starling.hf.Trainer, "a", method="methods/diloco")
        if dist.get_rank() == 0:
            made.save_model("alone")
            assert_same(GPT2LMHeadModel.from_pretrained("alone"), made.model, 0)
        assert_same(made.model, mean(flat(made.model)), 0)
        loss = made.evaluate()["eval_loss"]
        made.model.half()
        self.assertAlmostEqual(made.evaluate()["eval_loss"], loss, 1)

    @on(2)
    def test_trls_trainer(self):
        def sft(folder, checkpoint=None, **method):
            base = trainer(transformers.Trainer, folder)
            words = tokenizers.Tokenizer(tokenizers.models.WordLevel({"end": 0}, "end"))
            settings = "max_steps save_steps learning_rate adam_epsilon use_cpu ddp_backend"
            settings += " per_device_train_batch_size gradient_accumulation_steps disable_tqdm"
            made = trl.SFTTrainer(
                base.model,
                trl.SFTConfig(
                    folder, bf16=False, **{k: getattr(base.args, k) for k in settings.split()}
                ),
                train_dataset=datasets.Dataset.from_dict({"input_ids": TOKENS.tolist()}),
                processing_class=transformers.PreTrainedTokenizerFast(
                    tokenizer_object=words, eos_token="end", pad_token="end"
                ),
            )
            made.remove_callback(transformers.PrinterCallback)
            (starling.hf.attach(made, **method) if method else made).train(checkpoint)
            dist.barrier()
            return made.model

        datasets.disable_progress_bars()
        wanted = sft("ddp")
        assert_same(sft("a", method="methods/allreduce"), wanted, 1e-5)
        diloco = {"method": "methods/diloco", "set": {"mixing.every_steps": 3}}
        first = sft("b", **diloco)
        self.assertGreater((flat(first) - flat(wanted)).abs().max(), 1e-3)
        assert_same(first, mean(flat(first)), 0)
        assert_same(sft("c", "b/checkpoint-4", **diloco), first, 0)

    @on(2)
    def test_sigterm_to_the_worker_that_is_behind_saves_the_furthest_step(self):
        class Staggered(transformers.TrainerCallback):
            """Worker 1 gets the signal in its step 2, while worker 0 is in its step 5."""

            def on_pre_optimizer_step(self, args, state, control, **_):
                place = args.process_index, state.global_step + 1
                if place == (0, 5):
                    pathlib.Path("ahead").touch()
                    until(lambda: os.path.exists("caught up"))
                elif place == (1, 2):
                    until(lambda: os.path.exists("ahead"))
                    signal.raise_signal(signal.SIGTERM)
                    until(lambda: manager.is_checkpoint_requested)
                elif place == (1, 3):
                    pathlib.Path("caught up").touch()

        method = {"method": "methods/diloco", "set": {"mixing.every_steps": 6}}
        settings = {"enable_jit_checkpoint": True, "save_strategy": "no"}
        wanted = trained(starling.hf.Trainer, "a", settings, **method).model
        first = trainer(starling.hf.Trainer, "b", settings, callbacks=[Staggered()], **method)
        callbacks = first.callback_handler.callbacks
        (manager,) = (one.jit_manager for one in callbacks if hasattr(one, "jit_manager"))
        manager.kill_wait = 0
        first.train()
        self.assertEqual(os.listdir("b"), ["checkpoint-5"])
        self.assertNotIn("checkpoint-is-incomplete.txt", os.listdir("b/checkpoint-5"))
        with told(None):
            resumed = trained(starling.hf.Trainer, "b", settings, checkpoint=True, **method)
        assert_same(resumed.model, wanted, 0)

    @on(2)
    def test_under_auto_checkpoints_send_no_weights_and_resume_exactly(self):
        method = {"method": "auto", "set": {"mixing.every_steps": 3}}
        average = Session.average_weights
        with mock.patch.object(Session, "average_weights", autospec=True) as sends:
            steps = []
            whole = trainer(starling.hf.Trainer, "a", **method)
            sends.side_effect = lambda own: (steps.append(whole.state.global_step), average(own))
            whole.train()
        self.assertEqual(set(steps), {8})
        resumed = trained(starling.hf.Trainer, "b", checkpoint="a/checkpoint-4", **method)
        assert_same(resumed.model, whole.model, 0)

    @on(2)
    def test_options_that_make_workers_wait_in_every_step_are_named(self):
        for option, value in {"logging_steps": 1, "include_num_input_tokens_seen": "all"}.items():
            with told(option):
                trained(starling.hf.Trainer, option, {option: value}, method="methods/diloco")
        with told(None):
            trained(starling.hf.Trainer, "a", {"logging_steps": 1}, method="methods/allreduce")

    @on(2)
    def test_dispatched_batches_get_a_warning_and_a_save_of_one_process_is_named(self):
        class Saves(transformers.TrainerCallback):
            def on_step_end(self, args, state, control, **_):
                if state.is_world_process_zero:
                    made.save_model("alone")

        settings = {"accelerator_config": {"dispatch_batches": True}}
        with told("dispatch_batches=False"):
            trained(starling.hf.Trainer, "a", settings, method="methods/diloco")
        made = trainer(starling.hf.Trainer, "b", callbacks=[Saves()], method="methods/gossip")
        with self.assertRaisesRegex(starling.RunError, ["save_model", "step"][dist.get_rank()]):
            made.train()

    @on(2)
    def test_refusals(self):
        with self.assertRaisesRegex(starling.ConfigError, "auto_find_batch_size"):
            trainer(
                starling.hf.Trainer, "a", {"auto_find_batch_size": True}, method="methods/gossip"
            )

    @on(2)
    def test_the_line_goes_in_and_out_in_mid_run(self):
        ours = functools.partial(starling.hf.Trainer, method="methods/allreduce")
        expected = trained(transformers.Trainer, "ddp").model
        with told(None):
            assert_same(trained(ours, "in", checkpoint="ddp/checkpoint-4").model, expected, 1e-5)
        with told("has no state of the method"):
            trained(ours, "a", checkpoint="ddp/checkpoint-4", method="methods/diloco")
        trained(ours, "b", method="methods/diloco")
        plain = trained(transformers.Trainer, "out", checkpoint="b/checkpoint-4")
        self.assertEqual(plain.lr_scheduler.last_epoch, 8)
        self.assertEqual({int(state["step"]) for state in plain.optimizer.state.values()}, {8})
        self.assertNotIn("starling", plain.optimizer.param_groups[0])
        trained(ours, "c", {"save_only_model": True})
        expected = trained(transformers.Trainer, "d", checkpoint="c/checkpoint-4").model
        with told("holds only the model"):
            assert_same(trained(ours, "e", checkpoint="c/checkpoint-4").model, expected, 1e-5)

    @on(2)
    def test_a_longer_ddp_timeout_is_the_default_limit(self):
        for of_script, overrides, expected in [
            (1800, {}, 600),
            (60, {}, 600),
            (7200, {}, 7200),
            (7200, {"mixing.timeout_seconds": 90}, 90),
        ]:
            settings = {"ddp_timeout": of_script}
            made = trainer(
                starling.hf.Trainer, "a", settings, method="methods/diloco", set=overrides
            )
            made.create_optimizer()
            self.assertEqual(TrainingHandle(made.starling).facts.timeout, expected)

    @on(2)
    def test_callbacks_that_save_see_the_average_and_their_final_edits_are_averaged(self):
        class Exports(transformers.TrainerCallback):
            def on_save(self, args, state, control, model, **_):
                seen.append(flat(model).clone())

            def on_train_end(self, args, state, control, model, **_):
                model.lm_head.weight.data.fill_(args.process_index)

        seen = []
        with told("so they were averaged again"):
            made = trained(starling.hf.Trainer, "a", callbacks=[Exports()], method="methods/diloco")
        assert_same(GPT2LMHeadModel.from_pretrained("a/checkpoint-4"), seen[0], 0)
        self.assertEqual(made.model.lm_head.weight.unique().tolist(), [0.5])

    @on(2)
    def test_a_final_edit_of_one_worker_stays_its_own(self):
        class Edits(transformers.TrainerCallback):
            def on_train_end(self, args, state, control, model, **_):
                if args.process_index == 0:
                    model.lm_head.weight.data.fill_(1)

        with told(None):
            made = trained(starling.hf.Trainer, "a", callbacks=[Edits()], method="methods/diloco")
        self.assertEqual(bool((made.model.lm_head.weight == 1).all()), dist.get_rank() == 0)

    @on(2)
    def test_every_hook_after_the_last_update_sees_the_result(self):
        class Exports(transformers.TrainerCallback):
            def on_step_end(self, args, state, control, model, **_):
                self.seen = flat(model)

        for method in "methods/gossip", "auto":
            options = {"method": method, "group": "process", "callbacks": [exports := Exports()]}
            made = trained(starling.hf.Trainer, "a", **options)
            assert_same(made.model, mean(flat(made.model)), 0)
            assert_same(exports.seen, made.model, 0)
            assert_same(GPT2LMHeadModel.from_pretrained("a/checkpoint-8"), made.model, 0)

    @on(2)
    def test_an_optimizer_that_moves_the_weights_to_evaluate_finds_them_as_it_left_them(self):
        class Moves(torch.optim.SGD):
            sign = 1

            def train(self, sign=1):
                self.param_groups[0]["params"][0].data.mul_(sign * self.sign)
                self.sign = sign

            def eval(self):
                self.train(-1)

        def result(kind):
            settings = {"eval_strategy": "steps", "eval_steps": 4}
            options = {"optimizer_cls_and_kwargs": (kind, {"lr": 0.1}), "method": "methods/diloco"}
            made = trained(starling.hf.Trainer, kind.__name__, settings, **options)
            return flat(made.model).abs()

        assert_same(result(Moves), result(torch.optim.SGD), 0)

    @on(2)
    def test_an_edit_that_would_be_lost_is_refused_and_any_other_stays(self):
        def halve(*_, model, **__):
            model.lm_head.weight.data *= 0.5

        def result(kind, hook, **options):
            callback = transformers.TrainerCallback()
            setattr(callback, hook, halve)
            settings = {"eval_strategy": "steps", "eval_steps": 4}
            return trained(kind, hook, settings, callbacks=[callback], **options).model

        for hook in "on_evaluate", "on_save":
            with self.assertRaisesRegex(starling.ConfigError, "would be lost.* on_step_end"):
                result(starling.hf.Trainer, hook, method="methods/diloco")
            exact = result(starling.hf.Trainer, hook, method="auto")  # all-reduce on one machine
            assert_same(exact, result(transformers.Trainer, hook), 1e-5)

    @on(2)
    def test_a_callback_that_averages_while_it_saves_keeps_the_average_and_its_edit(self):
        class Merges(transformers.TrainerCallback):
            def merge(self, args, state, control, model, **_):
                if state.global_step % args.save_steps == 0:
                    made.starling.average()
                    model.lm_head.weight.data *= 0.5

        results = []
        for hook in "on_step_end", "on_save":
            callback = Merges()
            setattr(callback, hook, callback.merge)
            made = trainer(starling.hf.Trainer, hook, callbacks=[callback], method="methods/diloco")
            with told(None):
                made.train()
            results.append(flat(made.model))
        assert_same(results[1], results[0], 0)
        assert_same(results[1], mean(results[1]), 0)


def torchrun(processes, script, *flags, folder):
    command = [sys.executable, "-m", "torch.distributed.run", f"--nproc_per_node={processes}"]
    local = ["--rdzv_backend=c10d", "--rdzv_endpoint=127.0.0.1:0", "--local_addr=127.0.0.1"]
    done = subprocess.run(
        [*command, *local, script, *flags],
        cwd=folder,
        env={**os.environ, "GLOO_SOCKET_IFNAME": "lo"},
        capture_output=True,
        text=True,
        timeout=600,
    )
    assert done.returncode == 0 and "Warning: starling" not in done.stderr, done.stderr
    return done.stdout


class ExamplesTest(unittest.TestCase):
    def assert_learns(self, script, processes, run=forked_job.run):
        self.enterContext(warnings.catch_warnings())
        warnings.filterwarnings("error", "starling")
        with tempfile.TemporaryDirectory() as folder:
            printed = run(processes, ROOT / "docs/own_loop" / script, "--steps=32", folder=folder)
        loss = float(re.search(r"validation loss ([\d.]+)", printed)[1])
        self.assertLess(loss, 4.5)  # Guessing has ln 256 = 5.5.

    def test_gpt(self):
        self.assert_learns("gpt.py", 2, torchrun)

    def test_hugging_face(self):
        self.assert_learns("hugging_face.py", 2)

    def test_diloco_over_fsdp2(self):
        self.assert_learns("diloco_fsdp.py", 4)


if __name__ == "__main__":
    unittest.main()
