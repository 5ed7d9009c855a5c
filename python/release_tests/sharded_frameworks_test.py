"""FSDP2 inside each worker of the Trainer, Accelerate and Lightning."""

import os
import pathlib
import signal
import types
import unittest

import accelerate
import starling.accelerate
import torch
import transformers
from apis import adamw, told
from sharded_jobs import (
    DILOCO,
    SAVED_STEP,
    ShardedJob,
    check_against_unsharded,
    llama,
    trained,
    warm_up,
)
from site_jobs import sites, until
from starling._frameworks._shard_files import ShardFiles
from transformers import LlamaForCausalLM
from workers import net, on


def setUpModule():
    warm_up()


def assert_equal(first, second):
    torch.testing.assert_close(first, second, rtol=0, atol=0)


def pretrained(folder):
    return dict(LlamaForCausalLM.from_pretrained(folder).state_dict())


class JobTest(unittest.TestCase):
    def test_the_trainer_with_an_adapter_and_accumulation(self):
        settings = {"gradient_accumulation_steps": 2}
        check_against_unsharded("trainer", has_adapter=True, settings=settings)

    def test_accelerate(self):
        check_against_unsharded("accelerate")

    def test_lightning(self):
        check_against_unsharded("lightning", options={"method": "methods/gossip"})

    def test_a_typical_recipe_resumes_exactly_and_from_pretrained_loads_its_result(self):
        config = {"activation_checkpointing": True, "cpu_ram_efficient_loading": True}
        config["state_dict_type"] = "SHARDED_STATE_DICT"
        recipe = {"options": DILOCO | {"method": "auto"}, "model": "base"}
        recipe["settings"] = {"bf16": True, "fsdp_config": config}
        with sites(2) as run:
            llama().save_pretrained("base")
            first = trained(run, "trainer", ShardedJob("a", 2, **recipe))
            resumed = trained(run, "trainer", ShardedJob("b", 2, resumes_from="a", **recipe))
            assert_equal(resumed, first)
            assert_equal(pretrained("a"), first)
        distance = (first["lm_head.weight"] - llama().lm_head.weight).abs().max()
        self.assertTrue(0.001 < distance < 0.2, distance)

    def test_auto_is_all_reduce_on_one_machine_and_stores_the_moments_once(self):
        for framework in "trainer", "accelerate", "lightning":
            with self.subTest(framework), sites(2) as run:
                exact = trained(run, framework, ShardedJob("exact", 2, {"method": "allreduce"}))
                auto = {"method": "auto"}
                assert_equal(trained(run, framework, ShardedJob("a", 2, auto)), exact)
                resumed = trained(run, framework, ShardedJob("b", 2, auto, resumes_from="a"))
                assert_equal(resumed, exact)
                saved = pathlib.Path("a")
                files = [*saved.rglob("starling_*.pt"), *saved.rglob("*.worker[0-9]")]
                self.assertEqual({torch.load(one)["has_moments"] for one in files}, {False})

    def test_auto_resumes_the_local_steps_of_a_checkpoint(self):
        tuned = {"method": "auto", "set": {"mixing.every_steps": 1}}
        for framework in "trainer", "accelerate", "lightning":
            with self.subTest(framework), sites(2) as run:
                expected = trained(run, framework, ShardedJob("a", 2, tuned))
                job = ShardedJob("b", 2, {"method": "auto"}, resumes_from="a")
                torch.testing.assert_close(trained(run, framework, job), expected)

    def test_the_line_goes_in_and_out_in_mid_run(self):
        allreduce = {"method": "methods/allreduce"}
        with sites(2) as run:
            expected = trained(run, "trainer", ShardedJob("plain", 2, {}))
            ours = trained(run, "trainer", ShardedJob("ours", 2, allreduce))
            with_line = trained(
                run, "trainer", ShardedJob("in", 2, allreduce, resumes_from="plain")
            )
            without = trained(run, "trainer", ShardedJob("out", 2, {}, resumes_from="ours"))
        for weights in ours, with_line, without:
            torch.testing.assert_close(weights, expected, rtol=0, atol=2e-6)

    @on(1)
    def test_a_file_that_is_left_from_another_save_is_named(self):
        model = net()
        files = ShardFiles(lambda rank: f"saved/{rank}", [adamw(model)], shards=1)
        with files.saving(files.content(gradient_group=None)):
            model[0].bias.data += 1
        with told("saved/0 was saved with another model"):
            files.load(torch.load)

    def test_deepspeed_and_fsdp1_are_refused_with_their_replacement(self):
        for kind in accelerate.DistributedType.DEEPSPEED, accelerate.DistributedType.FSDP:
            accelerator = types.SimpleNamespace(distributed_type=kind, is_fsdp2=False)
            with self.assertRaisesRegex(starling.ConfigError, "fsdp_version: 2"):
                starling.accelerate.prepare(accelerator, method="auto")


def start(run, name, framework, shards, processes=2, options=None, **more):
    site = int(name[-1])
    settings = {"min_workers": 2, **DILOCO["set"]}
    options = DILOCO | {"site": run.folder(site), "set": settings, **(options or {})}
    job = ShardedJob(name, shards, options, **more)
    run.start(name, processes, lambda: job.run(framework))


class SiteTest(unittest.TestCase):
    def test_a_sharded_site_beside_a_ddp_site_resumes_exactly(self):
        cases = {
            "trainer": {"has_adapter": True},
            "accelerate": {},
            "lightning": {
                "options": {"own_sampler": True},
                "settings": {"save_distributed_checkpoint": False},
            },
        }
        for framework, more in cases.items():
            with self.subTest(framework), sites(2) as run:
                for site in range(2):
                    start(run, f"a{site}", framework, 2 - site, **more)
                sharded, replicated = (run.results(f"a{site}")[0] for site in range(2))
                assert_equal(sharded, replicated)
                for site in range(2):
                    start(run, f"b{site}", framework, 2 - site, resumes_from=f"a{site}", **more)
                for site in range(2):
                    assert_equal(run.results(f"b{site}")[0], sharded)

    def test_a_sharded_site_saves_at_its_time_limit_returns_and_gets_the_best_model(self):
        class TimeLimit(transformers.TrainerCallback):
            def on_step_begin(self, args, state, control, **_):
                if state.global_step + 1 == SAVED_STEP:
                    manager = signal.getsignal(signal.SIGTERM).__self__
                    manager.kill_wait = 0
                    os.kill(os.getpid(), signal.SIGTERM)
                    until(lambda: manager.is_checkpoint_requested)

        # The highest loss counts as the best, which is that of the evaluation that site 1 misses.
        settings = {"max_steps": 12, "eval_steps": 4, "save_steps": 4, "greater_is_better": True}
        settings |= {"load_best_model_at_end": True, "enable_jit_checkpoint": True}
        with sites(2) as run:
            start(run, "a0", "trainer", 2, settings=settings)
            start(run, "a1", "trainer", 2, settings=settings, callbacks=[TimeLimit()])
            run.results("a1")
            start(run, "b1", "trainer", 2, settings=settings, resumes_from="a1")
            for name in "a0", "b1":
                run.results(name)
                assert_equal(pretrained(name), pretrained("a0/checkpoint-4"))
            self.assertFalse(os.path.exists("b1/checkpoint-4"))


if __name__ == "__main__":
    unittest.main()
