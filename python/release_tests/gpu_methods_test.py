"""Every recipe and the manual's examples, on the referee's GPUs and over NCCL."""

import contextlib
import io
import json
import os
import pathlib
import re
import sys
import tempfile
import unittest
import warnings

import gpus

# isort: split
import forked_job
import starling
import torch
import torch.distributed as dist
from apis import APIS, Centred, adamw, optimizer_class_for, told, with_unused, wrap
from starling import _engine
from starling._base.gpu import _device
from starling._cli.doctor._method_checks import shortened
from starling._comm import _process_group_communicator
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, net, on, train

NOT_FOR_A_LOOP = {"ad_psgd", "dssfn", "ist", "qsr", "swarm_sgd"}
WITH_OWN_RULE = {"d2", "qg_dsgdm", "slowmo"}


def trained(model, api, name, inner=True, **options):
    """Returns the own and the average model, after a resume in mid-run."""
    optimizer = torch.optim.SGD(model.parameters(), 0.02, 0.5) if inner else None
    if inner and (named := optimizer_class_for(name)) is not torch.optim.SGD:
        optimizer = named(model.parameters(), 0.02)
    options["set"] = {
        **shortened(f"methods/{name}"),
        **({} if inner else {"optimizer.config.lr": 0.1}),
        "train.bucket_mb": 5e-4,
        # This asks for the engine. DDP takes no CPU model here; gpu_stages_test.py has its hook.
        **({"mixing.memory": 0} if name == "quantized_allreduce" else {}),
        **options.get("set", {}),
    }
    loop = wrap(api, model, optimizer, name, **options)
    train(*loop[:2], range(4))
    torch.save(loop.optimizer.state_dict(), file := io.BytesIO())
    loop.optimizer.load_state_dict(torch.load(io.BytesIO(file.getvalue()), map_location="cpu"))
    train(*loop[:2], range(4, 7))
    with loop.api.averaged():
        average = flat(model)
    loop.api.close()
    return torch.cat([flat(model), average]).double()


class RecipesTest(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")

    @on(4)
    def test_each_gives_the_result_of_the_cpu_through_both_apis(self):
        names = {name[8:] for name in _engine.recipes() if name.startswith("methods/")}
        self.assertGreater(len(names), 38)
        os.environ["LOCAL_WORLD_SIZE"] = "2"  # Some topologies need two nodes.
        for name in sorted(names - NOT_FOR_A_LOOP):
            inner = name not in WITH_OWN_RULE
            wanted = trained(net().cpu(), "Optimizer", name, inner)
            for api in APIS if inner else ["Optimizer"]:
                got = trained(net(), api, name, inner).cpu()
                torch.testing.assert_close(got, wanted, rtol=0, atol=1e-10, msg=f"{name}, {api}")
                self.assertEqual(_device._blocks, {})

    @on(3)
    def test_options_with_messages_in_pieces(self):
        _process_group_communicator._PIECE_BYTES = 1000
        clip = {"train.grad_clip_norm": 0.5, "train.grad_clip_per": "MEAN"}
        cases = [
            ("allreduce", {"set": clip}),
            ("allreduce", {"in_backward": True}),
            ("diloco", {"in_backward": True}),
            ("gossip", {"in_backward": True}),
            ("gossip", {"set": {"algorithm.config.order": "ATC"}}),
            ("gossip", {"set": {"mixing.precision": "BF16"}}),
            ("gossip", {"set": {"mixing.staleness": 1, "mixing.gamma": 0.5}}),
            ("gossip", {"set": {"topology.name": "complete"}}),
            ("gossip", {"deterministic": True, "set": {"topology.name": "complete"}}),
            ("gradient_tracking", {}),
            ("sgp", {}),
            ("top_k_sgd", {"in_backward": True}),
        ]
        for name, options in cases:
            models = net().cpu(), net()
            assert_same(*(trained(model, "DataParallel", name, **options) for model in models))

    @on(3)
    def test_deterministic_mixing_has_the_bits_of_the_cpu(self):
        for name in "gossip", "sgp", "streaming_diloco", "qsgd", "choco_sgd":
            models = net(dtype=torch.float32).cpu(), net(dtype=torch.float32)
            own = [trained(m, "Optimizer", name, deterministic=True).chunk(2)[0] for m in models]
            assert_same(*own, 0)

    @on(2)
    def test_16_bit_weights(self):
        for name in "diloco", "gossip", "sgp", "gradient_tracking":
            models = net(dtype=torch.bfloat16).cpu(), net(dtype=torch.bfloat16)
            assert_same(*(trained(m, "DataParallel", name, deterministic=True) for m in models), 0)

    @on(2)
    def test_16_bit_weights_in_place_give_the_result_of_copies(self):
        for name in "allreduce", "local_sgd", "gossip", "edit", "eager_diloco", "streaming_diloco":
            both = [net(dtype=torch.bfloat16) for _ in range(2)]
            ends = [trained(m, "Optimizer", name, deterministic=m is both[0]) for m in both]
            assert_same(*ends, 0)


class HabitsTest(unittest.TestCase):
    @on(2)
    def test_buffers_accumulation_a_scaler_a_side_stream_and_an_unused_parameter(self):
        def result(api, method):
            model = Centred()
            model.rare = torch.nn.Parameter(torch.ones(2, dtype=torch.float64, device="cuda"))
            loop = wrap(api, model, adamw(model), method, **with_unused(api, method))
            scaler = torch.amp.GradScaler("cuda")
            for step in range(7):
                loop.optimizer.zero_grad(set_to_none=step != 4)
                with loop.api.no_sync():
                    scaler.scale(loss(loop.model, 9 + step)).backward()
                # DDP finds only those parameters used that its forward pass has used.
                uses = method != "allreduce" and step % 3 == dist.get_rank()
                scaler.scale(loss(loop.model, step) + (model.rare.sum() if uses else 0)).backward()
                scaler.step(loop.optimizer)
                scaler.update()
            return flat(model)

        with torch.cuda.stream(torch.cuda.Stream()):
            for method in "allreduce", "diloco", "gossip":
                wanted = result("plain", method)
                for api in APIS:
                    assert_same(result(api, method), wanted, 1e-10)

    @on(3)
    def test_weight_decay_by_hand_before_each_step_of_gossip(self):
        def result(api):
            model = net()
            loop = wrap(api, model, adamw(model), "gossip")
            for step in range(6):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                for parameter in model.parameters():
                    parameter.data.mul_(0.9)
                loop.optimizer.step()
            return model

        with told(None):
            assert_same(result("DataParallel"), result("plain"))

    @on(2)
    def test_workers_that_drift_apart_under_allreduce_are_stopped(self):
        model = net()
        loop = wrap("DataParallel", model, adamw(model, 0.01 + 0.01 * dist.get_rank()), "allreduce")
        with self.assertRaisesRegex(starling.RunError, "get the same gradients"):
            train(*loop[:2], range(5), lambda _: torch.cuda.synchronize())

    @on(4)
    def test_groups_with_fsdp2_equal_groups_with_ddp(self):
        mesh = init_device_mesh("cuda", (2, 2), mesh_dim_names=("workers", "shards"))["shards"]
        for method in "allreduce", "diloco", "gossip":
            losses = []
            for model in net(), fully_shard(net(), mesh=mesh):
                loop = wrap("DataParallel", model, adamw(model), method, group=mesh)
                train(*loop[:2], range(7))
                with loop.api.averaged(), torch.no_grad():
                    losses.append(loss(loop.model, 9))
                loop.api.close()
            assert_same(*losses, 1e-10)


class ScriptsTest(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.folder = stack.enter_context(tempfile.TemporaryDirectory())

    def printed(self, processes, *script):
        ended = gpus.torchrun(processes, *script, folder=self.folder)
        self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)
        return ended.stdout

    def test_the_manuals_examples_learn(self):
        examples = [("gpt.py", 2), ("hugging_face.py", 2), ("diloco_fsdp.py", 4, "--every_steps=4")]
        for name, processes, *flags in examples:
            script = gpus.ROOT / "docs/own_loop" / name
            text = forked_job.run(processes, script, "--steps=8", *flags, folder=self.folder)
            self.assertLess(
                float(re.findall(r"validation loss ([\d.]+)", text)[0]), 5
            )  # ln 256 = 5.5

    def test_doctor(self):
        text = self.printed(
            2, pathlib.Path(sys.executable).with_name("starling"), "doctor", "--gpu"
        )
        report = json.loads(pathlib.Path(self.folder, "starling-gpu-report.json").read_text())
        self.assertTrue(report["passed"])
        self.assertRegex(text, r"methods/demo +ok .*\n(.*\n)+Passed")
        self.assertRegex(text, r"diloco with offload=True +16 +8\n")
        self.assertEqual([one["status"] for one in report["checks"].values()], 8 * ["ok"])
        others = {name[8:] for name, one in report["methods"].items() if one["status"] != "ok"}
        self.assertEqual(others, NOT_FOR_A_LOOP | {"cd_adam"})  # with 2 workers


if __name__ == "__main__":
    unittest.main()
